/** A foreign producer and group on the test node, and the ledger of what they were told. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { LineProcess } from '../../support/child-process.ts'
import type { RdkafkaConfig } from '../../support/librdkafka.ts'
import { checkLogs, formatFaults, LogHistory } from '../../support/log-checker.ts'
import { NODE_SCRIPT, PATIENTLY } from './test-node.ts'

const CLIENT = readFileSync(join(import.meta.dirname, 'ledger-client.py'), 'utf8')
const PARTITION_COUNT = 6

export interface LedgerOptions {
  readonly topic?: string
  readonly replicas?: number
  /** Runs the clients where no name of the cluster resolves, and no pod can be reached. */
  readonly isOutside?: boolean
}

export class Ledger {
  readonly #client: LineProcess
  readonly #events = []

  /** Creates the topic, and resolves when records flow. */
  static async start(config: RdkafkaConfig, options: LedgerOptions = {}): Promise<Ledger> {
    const ledger = new Ledger(config, options)
    await ledger.untilFlowing()
    return ledger
  }

  private constructor(config, { topic = 'ledger', replicas = 3, isOutside = false }: LedgerOptions) {
    const argument = JSON.stringify({ config, topic, replicas, partitions: PARTITION_COUNT })
    const where = isOutside ? 'outside' : 'run'
    this.#client = new LineProcess('bash', [NODE_SCRIPT, where, 'python3', '-c', CLIENT, argument])
  }

  /** What the brokers advertised to the clients at the start. */
  get addresses(): string[] {
    return this.#eventsOf('brokers')[0].addresses
  }

  /** Resolves when the group has read, from every partition, a record that was sent after this call. */
  async untilFlowing(): Promise<void> {
    const firstId = this.#eventsOf('sent').length
    const flowing = vi.waitFor(() => {
      const fresh = this.#eventsOf('consumed').filter(({ id }) => Number(id) >= firstId)
      expect(new Set(fresh.map(({ partition }) => partition)).size, this.#complaints).toBe(PARTITION_COUNT)
    }, PATIENTLY)
    const ended = this.#client.exited.then(() => expect.fail(`The clients ended: ${this.#complaints}`))
    await Promise.race([flowing, ended])
  }

  /** Runs an operation. Prints and returns the longest time that a record waited for its acknowledgement meanwhile. */
  async during(name: string, operation: () => Promise<unknown>): Promise<number> {
    await this.untilFlowing()
    const startIndex = this.#eventsOf('acknowledged').length
    await operation()
    await this.untilFlowing()
    const waits = this.#eventsOf('acknowledged').slice(startIndex)
    const pauseMs = waits.reduce((longest, { waitedMs }) => Math.max(longest, waitedMs), 0)
    console.log(`${name}: writes paused for at most ${pauseMs} ms, in ${waits.length} records`)
    return pauseMs
  }

  /** Stops the clients. Every record must be acknowledged, stored once at its offset, and read by the group. */
  async verify(): Promise<void> {
    this.#client.endInput()
    expect((await this.#client.exited).code, this.#complaints).toBe(0)
    expect(this.#eventsOf('error')).toEqual([])
    const history = new LogHistory()
    for (const { partition, id, content } of this.#eventsOf('sent'))
      history.sent('librdkafka', String(partition), id, content)
    for (const { id, offset } of this.#eventsOf('acknowledged'))
      history.acknowledged(history.find(id), offset)
    const reads = [
      ...readsOf('the final read', this.#eventsOf('stored'), true),
      ...this.#assignments().flatMap((records, index) => readsOf(`assignment ${index}`, records, false)),
    ]
    expect(formatFaults(checkLogs(history, reads))).toBe('')
    expect(history.count('unknown')).toBe(0)
    expect(new Set(this.#eventsOf('consumed').map(({ id }) => id)).size).toBe(history.count('acknowledged'))
    const implied = this.#eventsOf('acknowledged').filter(({ offset }) => offset === null)
    console.log(
      `${history.count('acknowledged')} records were acknowledged (${implied.length} without an offset), stored and read`,
    )
  }

  /** Stops the clients without a check. */
  abandon(): void {
    this.#client.endInput()
  }

  /** What the group read after each assignment. It may then repeat records, but none below a committed offset. */
  #assignments() {
    const assignments = []
    const committed = new Map()
    const repeated = []
    for (const event of this.#events) {
      if (event.kind === 'assigned') assignments.push([])
      if (event.kind === 'committed') committed.set(event.partition, event.offset)
      if (event.kind !== 'consumed') continue
      assignments.at(-1).push(event)
      if (event.offset < committed.get(event.partition)) repeated.push(event)
    }
    expect(committed.size).toBe(PARTITION_COUNT)
    expect(repeated.slice(0, 5), 'read again after their commit').toEqual([])
    return assignments
  }

  #eventsOf(wanted: string) {
    for (const line of this.#client.outLines.slice(this.#events.length)) this.#events.push(JSON.parse(line))
    return this.#events.filter(({ kind }) => kind === wanted)
  }

  get #complaints(): string {
    return this.#client.errLines.slice(-8).join('\n')
  }
}

function readsOf(reader: string, events, isFinal: boolean) {
  return Array.from({ length: PARTITION_COUNT }, (_, index) => ({
    reader,
    log: String(index),
    records: events.filter(({ partition }) => partition === index),
    isFinal,
  }))
}
