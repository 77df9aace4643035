/** Decides whether a new topic may have a name: it must be valid, unused, not reserved, and distinct from all others. */
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { quote } from '../metadata/config-table.ts'
import {
  CLUSTER_METADATA_TOPIC,
  isInternalTopic,
  findTopicNameProblem,
  RESERVED_TOPIC_NAMES,
  topicCollisionKey,
} from '../metadata/topic-name.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { Rejection } from './operation.ts'

/** The names in use while one CreateTopics request is decided. */
export class TopicNames {
  readonly #image: ClusterImage
  /** All names by their lower-case form; null if the file system distinguishes case. */
  readonly #byLowerCase: Map<string, string> | null = null

  constructor(image: ClusterImage, isCaseInsensitive: boolean) {
    this.#image = image
    if (!isCaseInsensitive) return
    const names = [...RESERVED_TOPIC_NAMES, ...image.topicsByName.keys()]
    this.#byLowerCase = new Map(names.map((name) => [name.toLowerCase(), name]))
  }

  /** @throws {Rejection} If a new topic cannot have this name. */
  check(name: string): void {
    const rejection = (cause: string, error: ErrorName = 'INVALID_TOPIC_EXCEPTION'): Rejection =>
      new Rejection(error, `Cannot create topic ${quote(name)}: ${cause}`)
    if (name === CLUSTER_METADATA_TOPIC)
      throw rejection('it is the name of the metadata log', 'INVALID_REQUEST')
    const problem = findTopicNameProblem(name)
    if (problem !== null)
      throw new Rejection('INVALID_TOPIC_EXCEPTION', `Topic name ${quote(name)} is not allowed: ${problem}`)
    if (this.#image.topicsByName.has(name))
      throw new Rejection('TOPIC_ALREADY_EXISTS', `Topic ${quote(name)} already exists`)

    const sameLetters = this.#byLowerCase?.get(name.toLowerCase()) ?? name
    if (sameLetters !== name)
      throw rejection(
        `it differs from topic ${quote(sameLetters)} only in case, and the file system of the data directory ignores case`,
      )
    // Exempt the internal topics from the collision check. Brokers create them through CreateTopics, and a colliding topic from
    // an earlier release must not prevent that.
    if (isInternalTopic(name)) return

    const key = topicCollisionKey(name)
    if (RESERVED_TOPIC_NAMES.includes(key))
      throw rejection(`the name is reserved for the internal topic ${quote(key)}`)
    // Check only against existing topics. As in Kafka, the names within one request may collide with each other.
    const other = this.#image.collisionKeys.get(key)
    if (other !== undefined)
      throw rejection(
        `it differs from topic ${quote(other)} only in dots and underscores, so their metric names would collide`,
      )
  }

  add(name: string): void {
    this.#byLowerCase?.set(name.toLowerCase(), name)
  }
}
