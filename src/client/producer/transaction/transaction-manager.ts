/**
 * Runs a producer's transactions one at a time.
 *
 * Invariant: a transaction begins only after the coordinator has confirmed the end of the previous one.
 */
import { show } from '../../check-options.ts'
import { ClientError } from '../../client-error.ts'
import { asClientError, TransactionError } from './transaction-error.ts'
import type { TransactionSession } from './transaction-session.ts'
import { TransactionWrites, type TransactionBuffer } from './transaction-writes.ts'
import { Transaction } from './transaction.ts'

interface ProducerPorts<K, V> extends TransactionBuffer, Pick<Transaction<K, V>, 'send' | 'sendAll'> {
  /** Makes all later batches part of this transaction. */
  attach(writes: TransactionWrites): void
}

export class TransactionManager<K, V> {
  readonly #session: TransactionSession
  readonly #producer: ProducerPorts<K, V>
  #current: Transaction<K, V> | null = null
  #writes: TransactionWrites | null = null
  #isBeginning = false
  #initializingCount = 0

  constructor(session: TransactionSession, producer: ProducerPorts<K, V>) {
    this.#session = session
    this.#producer = producer
  }

  /** Whether no transaction is beginning or unfinished. */
  get isIdle(): boolean {
    const state = this.#current?.state ?? 'committed'
    // After a fatal error, such as fencing, a transaction can no longer end.
    const hasEnded = state === 'committed' || state === 'aborted' || this.#session.isFatal
    return hasEnded && !this.#isBeginning && this.#initializingCount === 0
  }

  initialize(): Promise<void> {
    this.#initializingCount++
    // After a switch to another cluster, first end the transaction from the previous cluster. With a new epoch, the producer
    // could otherwise commit it.
    const initializing =
      this.#session.findClusterChange() === null
        ? this.#session.initialize()
        : this.finish().then(() => this.#session.initialize())
    return initializing.finally(() => this.#initializingCount--)
  }

  async begin(): Promise<Transaction<K, V>> {
    this.#session.throwIfFatal()
    if (this.#isBeginning || this.#current?.state === 'open') {
      const message = `Cannot begin transaction '${this.#session.transactionalId}': one is already open; end it first, or use a producer with another transactionalId`
      throw new ClientError('CLIENT_BAD_ARGUMENT', message)
    }
    this.#isBeginning = true
    try {
      await this.finish()
      await this.#session.initialize()
    } finally {
      this.#isBeginning = false
    }
    this.#writes = new TransactionWrites(this.#session, this.#producer)
    this.#producer.attach(this.#writes)
    this.#current = new Transaction(this.#session, this.#writes, this.#producer)
    return this.#current
  }

  async run<T>(work: (transaction: Transaction<K, V>) => T | Promise<T>): Promise<T> {
    if (typeof work !== 'function')
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `Cannot run ${show(work)} in a transaction: expected a function`,
      )
    const transaction = await this.begin()
    try {
      const result = await work(transaction)
      await transaction.commit()
      return result
    } catch (error) {
      // Ignore a failed abort. The next transaction repeats it.
      await transaction[Symbol.asyncDispose]().catch(() => undefined)
      // The abort may have revealed that the producer is fenced.
      if (error instanceof TransactionError && error.kind === 'abortable') this.#session.throwIfFatal()
      throw error
    }
  }

  /** Completes a commit that was requested, and otherwise aborts the current transaction. */
  async finish(): Promise<void> {
    const current = this.#current
    try {
      if (current?.state === 'committing') await current.commit()
    } catch (error) {
      // Do not report the unknown outcome as that of the caller's transaction, because it belongs to the previous transaction. If
      // the client has since moved to another cluster, the outcome can no longer be determined.
      if (
        error instanceof TransactionError &&
        error.kind === 'unknown' &&
        this.#session.findClusterChange() === null
      )
        throw this.#session.failed(asClientError(error.cause))
    }
    await current?.[Symbol.asyncDispose]()
  }

  close(cause: ClientError): void {
    const error = this.#session.close(cause)
    if (this.#current?.state !== 'committed') this.#writes?.fail(error)
  }
}
