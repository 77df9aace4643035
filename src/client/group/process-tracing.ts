/** Publishes each call of a record handler on the `millrace:process` tracing channel. */
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import { runtime } from '../runtime.ts'
import type { RecordHandler } from './workers.ts'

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

export function tracedHandler<K, V>(
  clientId: string,
  group: string,
  handler: RecordHandler<K, V>,
): RecordHandler<K, V> {
  const channel = runtime.diagnostics?.process
  if (channel === undefined) return handler
  const traced: RecordHandler<K, V> = (record, context) => {
    const message: ProcessTrace<K, V> = { clientId, group, record, handler }
    return channel.tracePromise(async (): Promise<unknown> => message.handler(record, context), message)
  }
  return (record, context): unknown =>
    channel.hasSubscribers ? traced(record, context) : handler(record, context)
}
