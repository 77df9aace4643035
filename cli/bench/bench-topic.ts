/**
 * The topic of a run.
 *
 * Invariant: a topic is deleted only if this run's CreateTopics succeeded and the name still has the topic ID that it returned.
 */
import { randomBytes } from 'node:crypto'
import type { Client, TopicDescription } from '../../src/index.ts'
import { CommandError, codeOf } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { BenchOptions } from './bench-options.ts'

const PARTITIONS_DEFAULT = 6
const REPLICAS_DEFAULT = 3
/** The timeout for creating or deleting the topic. With a thousand partitions, that can exceed the client's default timeout. */
const CHANGE_MS_MAX = 120_000

/** Part of the JSON report. */
export interface BenchTopicDescription {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  /** The configs given with `--config`. */
  readonly configs: Readonly<Record<string, string>>
  readonly isCreated: boolean
}

interface Circumstances {
  readonly brokerCount: number
  readonly areTestsNamed: boolean
  readonly signal: AbortSignal
}

export class BenchTopic {
  readonly #client: Client
  readonly #topicId: string | null
  readonly description: BenchTopicDescription

  private constructor(client: Client, topicId: string | null, description: BenchTopicDescription) {
    this.#client = client
    this.#topicId = topicId
    this.description = description
  }

  static async open(
    client: Client,
    options: BenchOptions,
    { brokerCount, areTestsNamed, signal }: Circumstances,
  ): Promise<BenchTopic> {
    const name = options.topic ?? `millrace-bench-${randomBytes(6).toString('hex')}`
    const existing = options.topic === undefined ? null : await findTopic(client, name, signal)
    if (existing !== null) {
      checkExisting(existing, options, areTestsNamed)
      const { topicId, partitions } = existing
      const replicationFactor = partitions[0]?.replicas.length ?? 0
      return new BenchTopic(client, topicId, {
        name,
        partitions: partitions.length,
        replicationFactor,
        configs: {},
        isCreated: false,
      })
    }
    const wanted = {
      name,
      partitions: options.partitions ?? PARTITIONS_DEFAULT,
      replicationFactor: options.replicationFactor ?? Math.min(REPLICAS_DEFAULT, brokerCount),
      configs: Object.fromEntries(options.config ?? []),
    }
    // Do not pass the abort signal: without the response, it would be unknown whether this run created the topic.
    const [created] = await client.admin().createTopics([wanted], { timeoutMs: CHANGE_MS_MAX })
    return new BenchTopic(client, created!.topicId, { ...wanted, isCreated: true })
  }

  async deleteIfCreated(): Promise<void> {
    const { name, isCreated } = this.description
    if (!isCreated) return
    // Attempt the deletion even if the broker reports no such topic, because the broker's metadata may be stale.
    const currentId = (await findTopic(this.#client, name))?.topicId ?? null
    if (currentId !== null && this.#topicId !== null && currentId !== this.#topicId)
      throw new CommandError(
        EXIT.failed,
        `Cannot delete topic '${name}': another client recreated it during the run`,
      )
    await this.#client
      .admin()
      .deleteTopics([name], { timeoutMs: CHANGE_MS_MAX })
      .catch((error: unknown) => {
        if (codeOf(error) !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
      })
  }
}

async function findTopic(
  client: Client,
  name: string,
  signal?: AbortSignal,
): Promise<TopicDescription | null> {
  try {
    return (await client.admin().describeTopics([name], { signal }))[0]!
  } catch (error) {
    if (codeOf(error) === 'UNKNOWN_TOPIC_OR_PARTITION') return null
    throw error
  }
}

function checkExisting({ name }: TopicDescription, options: BenchOptions, areTestsNamed: boolean): void {
  const flags = {
    '--partitions': options.partitions,
    '--replication-factor': options.replicationFactor,
    '--config': options.config,
  }
  const given = Object.entries(flags).find(([, value]) => value !== undefined)
  if (given !== undefined)
    throw new CommandError(
      EXIT.usage,
      `Cannot use ${given[0]}: topic '${name}' already exists`,
      'Omit the flag, or choose another --topic',
    )
  if (!areTestsNamed)
    throw new CommandError(
      EXIT.usage,
      `Cannot run all tests: topic '${name}' already exists, and they would append records to it`,
      'Name the tests: consume only reads; produce and end-to-end write',
    )
}
