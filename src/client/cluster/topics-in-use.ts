/**
 * The topics that a client uses, and what brokers have said of them: it asks about these and no others.
 *
 * To look a topic up is to use it. Who uses one for long without looking (a consumer that is paused, a record that waits) looks after
 * every answer. So what nobody has looked up since the last answer is forgotten: at once when the topic is gone, else after a while.
 *
 * Invariant: a topic that is gone is created anew only for somebody who came after that was known.
 */
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorByCode, errorCode } from '../../protocol/errors.ts'
import { hasTopicId, newestOf, topicInfo } from './topic-info.ts'
import type { TopicInfo } from './topic-info.ts'

/** How long a topic that no broker knows may yet appear (another client has just created it), in ms. */
export const UNKNOWN_TOPIC_WAIT_MS = 3_000

/** How long a topic is remembered that nobody uses, in ms: as Kafka's `metadata.max.idle.ms`, and longer than a request of admin takes. */
const IDLE_MS = 300_000

/** No topic has a longer name, in characters; and one that fits into no request would keep the answers about all others away. */
export const TOPIC_NAME_LENGTH_MAX = 249

/** Topics of which it is remembered that this client has deleted them: those of the last seconds, in which brokers lag behind, and more. */
const DELETED_MAX = 1_000

const UNKNOWN_TOPIC = errorCode('UNKNOWN_TOPIC_OR_PARTITION')

type ReportedTopic = ResponseOf<'Metadata'>['topics'][number]

export interface TopicInUse {
  /** What was last known, also of a topic that is gone: whoever says so may lag behind, and its leaders know. */
  info: TopicInfo | null
  /** A question about it may create it: while somebody waits for that. */
  mayCreate: boolean
  errorCode: number
  /** Since when brokers say that there is no such topic, on the monotonic clock; Infinity: they do not. */
  unknownSinceMs: number
  /** They have said so again after `UNKNOWN_TOPIC_WAIT_MS`, or this client has deleted it. */
  isGone: boolean
  /** `info` is from a cluster that the client has left. Its epochs and partitions say nothing about the present cluster. */
  isOfPreviousCluster: boolean
  /** On the monotonic clock. */
  usedAtMs: number
}

export class TopicsInUse {
  readonly #topics = new Map<string, TopicInUse>()
  /** Ids are never given again, so what is said of these is old. Oldest first. */
  readonly #deletedIds = new Set<string>()
  #lastUpdateAtMs = -Infinity

  get count(): number {
    return this.#topics.size
  }

  /** @param nowMs - On the monotonic clock, here and below. */
  use(name: string, nowMs: number): TopicInUse {
    let topic = this.#topics.get(name)
    if (topic === undefined) {
      const unreported = { info: null, errorCode: 0, unknownSinceMs: Infinity, isGone: false }
      topic = { ...unreported, isOfPreviousCluster: false, mayCreate: false, usedAtMs: nowMs }
      if (name.length <= TOPIC_NAME_LENGTH_MAX) this.#topics.set(name, topic)
    }
    topic.usedAtMs = nowMs
    return topic
  }

  /** Looks without using it. */
  find(name: string): TopicInUse | null {
    return this.#topics.get(name) ?? null
  }

  /** Names to ask about: those that the question may create, or those that it may not. */
  names(mayCreate: boolean): string[] {
    return [...this.#topics].filter(([, topic]) => topic.mayCreate === mayCreate).map(([name]) => name)
  }

  /** Applies a response about all topics in use. */
  learn(reported: readonly ReportedTopic[], nowMs: number): void {
    for (const one of reported) {
      const topic = this.#topics.get(one.name ?? '')
      if (topic === undefined) continue
      const isDeleted = this.#deletedIds.has(one.topicId)
      topic.errorCode = isDeleted ? UNKNOWN_TOPIC : one.errorCode
      const info = isDeleted ? null : topicInfo(one.name!, one)
      if (info !== null) {
        topic.info = topic.isOfPreviousCluster ? info : newestOf(topic.info, info)
        topic.isOfPreviousCluster = false
        topic.unknownSinceMs = Infinity
        topic.isGone = false
        topic.mayCreate = false // if it is gone one day, somebody has deleted it
      } else if (topic.errorCode === UNKNOWN_TOPIC) {
        topic.unknownSinceMs = Math.min(topic.unknownSinceMs, nowMs)
        topic.isGone ||= nowMs - topic.unknownSinceMs >= UNKNOWN_TOPIC_WAIT_MS
      } else if (!errorByCode(topic.errorCode).retriable) topic.info = null
    }
  }

  /** Forgets the topics that were not looked up since the last call: at once if they are deleted, and otherwise after a while. */
  forgetUnused(nowMs: number): void {
    for (const [name, topic] of this.#topics) {
      const idleMs = presentInfo(topic) === null ? 0 : IDLE_MS
      if (topic.usedAtMs < Math.min(this.#lastUpdateAtMs, nowMs - idleMs)) this.#topics.delete(name)
    }
    this.#lastUpdateAtMs = nowMs
  }

  /** The client has moved to another cluster. A copy of a cluster can have the same topic IDs. */
  clusterChanged(): void {
    this.#deletedIds.clear()
    for (const topic of this.#topics.values()) topic.isOfPreviousCluster = true
  }

  /** This client has deleted the topic: it is gone, whatever brokers say that lag behind. */
  deleted(name: string, topicId: string): void {
    const topic = this.#topics.get(name)
    if (topic !== undefined) topic.isGone = true
    if (!hasTopicId({ topicId })) return
    this.#deletedIds.add(topicId)
    if (this.#deletedIds.size > DELETED_MAX) this.#deletedIds.delete(this.#deletedIds.values().next().value!)
  }
}

/** What is known of the topic, or null when it is gone. */
export function presentInfo({ info, isGone }: TopicInUse): TopicInfo | null {
  return isGone ? null : info
}
