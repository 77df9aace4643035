/**
 * A writer and the readers of one client, which run until they are stopped. The test restarts none of them. One reader is a group
 * member. If the driver can, a second one reads without a group, because a member that joins again forgets where it was fetching.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { CompatClient } from '../support/capabilities.ts'
import type { Driver } from '../support/driver.ts'

const ROUND_INTERVAL_MS = 1000
/** For a client that starts a JVM for each write. */
const SLOW_ROUND_INTERVAL_MS = 5000
const TAKE_MS = 500
const LOG_LINES = 10

interface Reader {
  readonly kind: 'in a group' | 'without a group'
  readonly driver: Driver
  readonly values: Set<string>
}

export class Traffic {
  readonly client: CompatClient
  readonly topic: string
  readonly group: string
  readonly #writer: Driver
  readonly #readers: readonly Reader[]
  #loops: Promise<unknown> = Promise.resolve()
  /** The values of each round that were acknowledged. A round writes one record to each partition. */
  readonly #acknowledged: string[][] = []
  readonly #failures: string[] = []
  readonly #partitionCount: number
  #isStopped = false

  constructor(client: CompatClient, bootstrap: readonly string[], topic: string, partitionCount: number) {
    const settings = { bootstrap, protocol: client.protocol ?? 'classic' }
    this.client = client
    this.topic = topic
    this.group = `group-of-${topic}`
    this.#partitionCount = partitionCount
    this.#writer = client.open(settings)
    const kinds: Reader['kind'][] = client.canAssign ? ['in a group', 'without a group'] : ['in a group']
    this.#readers = kinds.map((kind) => ({ kind, driver: client.open(settings), values: new Set() }))
  }

  start(): void {
    this.#loops = Promise.all([this.#write(), ...this.#readers.map((reader) => this.#take(reader))])
  }

  get lastLogLines(): string[] {
    return [this.#writer.log, ...this.#readers.map(({ driver }) => driver.log), this.#failures].flatMap(
      (lines) => lines.slice(-LOG_LINES).map((line) => line.slice(0, 500)),
    )
  }

  /**
   * Returns a function that names what the client has not done yet. It returns null once a round that began after this call has a new
   * record acknowledged on every partition, and each reader has every acknowledged record up to that round.
   */
  watchProgress(): () => string | null {
    const firstRound = this.#acknowledged.length
    return () => {
      const round = this.#acknowledged.findIndex(
        (values, index) =>
          index >= firstRound &&
          values.filter((value) => value.startsWith(`round-${index}-`)).length === this.#partitionCount,
      )
      if (round < 0) return 'has not written'
      const expected = this.#acknowledged.slice(0, round + 1).flat()
      for (const { kind, values } of this.#readers) {
        const unread = expected.find((value) => !values.has(value))
        if (unread !== undefined) return `has not read ${unread} ${kind}`
      }
      return null
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#loops
    await Promise.all([this.#writer.end(), ...this.#readers.map(({ driver }) => driver.end())])
  }

  async #write(): Promise<void> {
    const { topic, client } = this
    const idempotent = client.cannot?.idempotence === undefined
    // A failed record is repeated. kafkajs reuses its sequence number, so if it was stored after all, any broker would
    // acknowledge a different record as its duplicate.
    const unacknowledged = new Map<number, string>()
    while (!this.#isStopped) {
      const acknowledged: string[] = []
      const round = this.#acknowledged.push(acknowledged) - 1
      const records = Array.from({ length: this.#partitionCount }, (_, partition) => ({
        partition,
        value: unacknowledged.get(partition) ?? `round-${round}-partition-${partition}`,
      }))
      const offsets = await this.#attempt(
        this.#writer.do('produce', { topic, codec: 'none', idempotent, records }),
      )
      unacknowledged.clear()
      for (const { partition, value } of records) {
        if (typeof offsets?.[partition] === 'number') acknowledged.push(value)
        else unacknowledged.set(partition, value)
      }
      await pause(client.hasSlowCommands ? SLOW_ROUND_INTERVAL_MS : ROUND_INTERVAL_MS)
    }
  }

  async #take({ kind, driver, values }: Reader): Promise<void> {
    const { topic, group } = this
    await this.#attempt(
      kind === 'in a group'
        ? driver.do('join', { group, topic })
        : driver.do('assign', { topic, count: this.#partitionCount }),
    )
    while (!this.#isStopped) {
      const records = await this.#attempt(driver.do('take', { count: 1000, ms: TAKE_MS }))
      for (const { value } of records ?? []) values.add(value)
    }
  }

  /** A call may fail during an outage. Like an application, the loop then continues with the same client. */
  async #attempt<T>(call: Promise<T>): Promise<T | null> {
    try {
      return await call
    } catch (error) {
      this.#failures.push(String(error))
      await pause(TAKE_MS)
      return null
    }
  }
}
