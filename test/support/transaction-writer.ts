/** A transactional producer that commits, aborts, crashes and is fenced at random, and records what it was told. */
import { ClientError } from '../../src/client/client-error.ts'
import type { Client } from '../../src/client/client.ts'
import type { Producer } from '../../src/client/producer/producer.ts'
import type { ProducerOptions } from '../../src/client/producer/producer-options.ts'
import { TransactionError } from '../../src/client/producer/transaction/transaction-error.ts'
import type { Prng } from '../../src/env/sim/prng.ts'
import type { WrittenRecord, WrittenTransaction } from './transaction-checker.ts'

export const EVENTS_TOPIC = 'tx-events'
export const EVENTS_PARTITIONS = 2
/** Compacted, with one partition. */
export const TABLE_TOPIC = 'tx-table'
const KEYS = 4
/** After `crash` a new instance aborts the transaction; after `vanish` only its timeout does. */
const RARE_ENDINGS = ['crash', 'crash', 'zombie', 'zombie', 'vanish'] as const

type Transaction = Awaited<ReturnType<Producer['beginTransaction']>>

export interface WriterOptions {
  readonly name: string
  readonly client: Client
  readonly random: Prng
  readonly producer: ProducerOptions
  readonly commitsOffsets: boolean
  /** Waits inside and between transactions. */
  readonly pause: () => Promise<void>
}

/** The transaction that a record of this workload belongs to. */
export function transactionOf(recordId: string): string {
  return recordId.slice(0, recordId.indexOf('/'))
}

export class TransactionWriter {
  readonly history: WrittenTransaction[] = []
  readonly #options: WriterOptions
  readonly #count: (what: string) => void
  #producer: Producer
  #idCount = 0
  #isStopping = false

  constructor(options: WriterOptions, count: (what: string) => void) {
    this.#options = options
    this.#count = count
    this.#producer = this.#newProducer()
  }

  /** `run` resolves after one more transaction has begun and committed, which shows that the cluster has recovered. */
  stop(): void {
    this.#isStopping = true
  }

  async run(): Promise<void> {
    for (;;) {
      const isLast = this.#isStopping
      const id = `${this.#options.name}:${this.history.length}`
      const written: WrittenTransaction = { id, outcome: 'aborted', records: [], position: null }
      this.history.push(written)
      try {
        await this.#transact(written, isLast)
      } catch (error) {
        if (!(error instanceof ClientError) || error.code === 'CLIENT_CLOSED') throw error
        this.#count(error.code)
        this.#restart()
      }
      this.#count(written.outcome)
      if (isLast && written.outcome === 'committed') break
      await this.#options.pause()
    }
    // A commit is acknowledged before its markers are written. InitProducerId waits for them.
    await this.#options.client.producer({ transactionalId: this.#transactionalId }).initTransactions()
  }

  get #transactionalId(): string {
    return `${this.#options.name}-${this.#idCount}`
  }

  #newProducer(): Producer {
    return this.#options.client.producer({
      ...this.#options.producer,
      transactionalId: this.#transactionalId,
    })
  }

  #restart(): void {
    void this.#producer.abort()
    this.#producer = this.#newProducer()
  }

  async #transact(written: WrittenTransaction, mustCommit: boolean): Promise<void> {
    const { random, pause, commitsOffsets } = this.#options
    const tx = await this.#producer.beginTransaction()
    try {
      await this.#send(tx, written)
      if (commitsOffsets && random.chance(0.5)) {
        written.position = { groupId: this.#transactionalId, offset: this.history.length }
        await tx.sendOffsets(written.position.groupId, [
          { topic: EVENTS_TOPIC, partition: 0, offset: written.position.offset },
        ])
      }
      if (random.chance(0.5)) {
        await pause()
        await this.#send(tx, written)
      }
      if (mustCommit || random.chance(0.6)) await commit(tx, written)
      else await this.#fail(tx, written)
    } catch (error) {
      if (!(error instanceof TransactionError) || error.kind !== 'abortable') throw error
      await tx.abort()
    }
  }

  async #fail(tx: Transaction, written: WrittenTransaction): Promise<void> {
    const { random } = this.#options
    const ending = random.chance(0.7) ? 'abort' : RARE_ENDINGS[random.below(RARE_ENDINGS.length)]!
    this.#count(ending)
    if (ending === 'zombie') return this.#continueAsZombie(tx, written)
    // These writes race with the abort marker (TX-8). No reader may see them, whether they succeed or not.
    if (random.chance(0.5)) this.#send(tx, written).catch(ignoreClientError)
    if (ending === 'abort') return tx.abort()
    if (ending === 'vanish') this.#idCount++
    this.#restart()
  }

  /** TX-7: keeps using a transaction after another instance has taken over the transactional id. */
  async #continueAsZombie(tx: Transaction, written: WrittenTransaction): Promise<void> {
    const zombie = this.#producer
    this.#producer = this.#newProducer()
    try {
      await this.#producer.initTransactions()
      if (this.#options.random.chance(0.7)) await this.#send(tx, written).catch(ignoreClientError)
      await tx.commit().then(() => {
        throw new Error(`P3: ${written.id} committed after its producer was fenced`)
      }, ignoreClientError)
    } finally {
      void zombie.abort()
    }
  }

  async #send(tx: Transaction, written: WrittenTransaction): Promise<void> {
    const { random } = this.#options
    const sends = Array.from({ length: 1 + random.below(4) }, async (_, index) => {
      const key = index > 0 && random.chance(0.7) ? `k${random.below(KEYS)}` : null
      const topic = key === null ? EVENTS_TOPIC : TABLE_TOPIC
      const partition = key === null ? random.below(EVENTS_PARTITIONS) : 0
      const id = `${written.id}/${written.records.length}`
      const record: WrittenRecord = { id, log: `${topic}-${partition}`, key, offset: null }
      written.records.push(record)
      record.offset = (await tx.send({ topic, partition, key, value: id })).offset
    })
    await Promise.all(sends)
  }
}

async function commit(tx: Transaction, written: WrittenTransaction): Promise<void> {
  written.outcome = 'unknown'
  try {
    await tx.commit()
    written.outcome = 'committed'
  } catch (error) {
    if (error instanceof TransactionError && error.kind !== 'unknown') written.outcome = 'aborted'
    throw error
  }
}

function ignoreClientError(error: unknown): void {
  if (!(error instanceof ClientError)) throw error
}
