/** Publishes each call of a group's handler on the `millrace:process` or `millrace:processBatch` tracing channel. */
import type { ConsumerRecord } from '../../consumer/consumer-options.ts'
import { runtime } from '../../runtime.ts'
import type { BatchHandler, RecordHandler } from './workers.ts'

/** The message of the `millrace:process` tracing channel: one per record in `run` and `pipeTo`. */
export interface ProcessTrace<K = unknown, V = unknown> {
  readonly clientId: string
  readonly group: string
  readonly record: ConsumerRecord<K, V>
  /**
   * The handler that is about to be called. A subscriber to the channel's `start` event may replace it with a wrapper,
   * for example to run the handler inside a tracing span.
   */
  handler: RecordHandler<K, V>
}

/** The message of the `millrace:processBatch` tracing channel: one per call of the handler of `runBatches`. */
export interface ProcessBatchTrace<K = unknown, V = unknown> {
  readonly clientId: string
  readonly group: string
  readonly records: readonly ConsumerRecord<K, V>[]
  /** The handler that is about to be called. A subscriber may replace it, as in a `ProcessTrace`. */
  handler: BatchHandler<K, V>
}

export function tracedBatchHandler<K, V>(
  clientId: string,
  group: string,
  handler: BatchHandler<K, V>,
): BatchHandler<K, V> {
  const channel = runtime.diagnostics?.processBatch
  return (records, context): unknown => {
    if (channel?.hasSubscribers !== true) return handler(records, context)
    const message: ProcessBatchTrace<K, V> = { clientId, group, records, handler }
    return channel.tracePromise(async (): Promise<unknown> => message.handler(records, context), message)
  }
}

/** @param isExpected - Recognizes the thrown values that are no failures. The channel sees the handler return instead. */
export function tracedHandler<K, V>(
  clientId: string,
  group: string,
  handler: RecordHandler<K, V>,
  isExpected?: (thrown: unknown) => boolean,
): RecordHandler<K, V> {
  const channel = runtime.diagnostics?.process
  if (channel === undefined) return handler
  const traced: RecordHandler<K, V> = (record, context) => {
    const message: ProcessTrace<K, V> = { clientId, group, record, handler }
    const call = async (): Promise<unknown> => message.handler(record, context)
    if (isExpected === undefined) return channel.tracePromise(call, message)
    const expected: unknown[] = []
    const hide = (thrown: unknown): void => {
      if (!isExpected(thrown)) throw thrown
      expected.push(thrown)
    }
    return Promise.resolve(channel.tracePromise(() => call().catch(hide), message)).then((result) => {
      if (expected.length > 0) throw expected[0]
      return result
    })
  }
  return (record, context): unknown =>
    channel.hasSubscribers ? traced(record, context) : handler(record, context)
}
