/**
 * Lists, redrives and discards the dead letters of a queue. Their headers follow KIP-1191. Control plane.
 *
 * Invariants:
 * - Progress passes a dead letter only after all in-sync replicas have acknowledged its copy.
 * - A call stops at the end offsets that it found first, so it ends even if redriven records fail again at once.
 */
import { decodeUtf8 } from '../../bytes/utf8.ts'
import { checkList, checkOptions, checkTopics } from '../check-options.ts'
import { ClientError, locationOf } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { Consumer } from '../consumer/consumer.ts'
import type { ConsumerBatch, ConsumerRecord } from '../consumer/consumer-options.ts'
import { GroupCoordinator } from '../group/group-coordinator.ts'
import { Producer } from '../producer/producer.ts'
import type { ProducerRecord } from '../producer/producer-options.ts'
import { describeConfigs } from './admin-configs.ts'
import { alterGroupOffsets } from './admin-group-offsets.ts'
import type { DeadLetter, DeadLetterOptions, QueueOffset, RedriveOptions } from './admin-queue-types.ts'
import { ADMIN_OPTIONS, describePartitions, describeSettings } from './admin-queues.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'
import { pendingRanges, redriveGroupOf } from './dead-letter-ranges.ts'

const HEADER_PREFIX = '__dlq.errors.'
const COPY_CONFIG = 'errors.deadletterqueue.copy.record.enable'
const LISTED_BY_DEFAULT = 100
const OPTIONS = { ...ADMIN_OPTIONS, limit: true } as const

interface Page {
  readonly letters: readonly DeadLetter[]
  /** The progress after these letters and the records of other queues among them. */
  readonly next: QueueOffset
}

export async function listDeadLetters(
  requests: AdminRequests,
  groupId: string,
  options: DeadLetterOptions,
): Promise<DeadLetter[]> {
  checkOptions('the options of listDeadLetters', options, OPTIONS)
  const found: DeadLetter[] = []
  for await (const { letters } of pages(requests, groupId, {
    ...options,
    limit: options.limit ?? LISTED_BY_DEFAULT,
  }))
    found.push(...letters)
  return found
}

export async function discardDeadLetters(
  requests: AdminRequests,
  groupId: string,
  options: DeadLetterOptions,
): Promise<number> {
  checkOptions('the options of discardDeadLetters', options, OPTIONS)
  return consume(requests, groupId, options, () => Promise.resolve())
}

export async function redriveDeadLetters(
  requests: AdminRequests,
  groupId: string,
  options: RedriveOptions,
): Promise<number> {
  checkOptions('the options of redriveDeadLetters', options, { ...OPTIONS, topic: true })
  checkList('Cannot redrive dead letters', [groupId], 'billing')
  const { cluster } = requests
  const { topic, signal } = options
  if (topic !== undefined) checkTopics([topic])
  const [described] = await describeConfigs(requests, [{ type: 'group', name: groupId }], options)
  const isCopied = described!.configs.find(({ name }) => name === COPY_CONFIG)?.value !== 'false'
  // Headers are writable by any producer of the dead-letter topic, and must not direct this principal's writes elsewhere.
  const own =
    topic === undefined
      ? await describePartitions(requests, new GroupCoordinator(cluster, groupId), options)
      : []
  const ownTopics = new Set(own.map((one) => one.topic))

  const recordOf = async (letter: DeadLetter): Promise<ProducerRecord> => {
    const { origin } = letter
    if (topic === undefined && !ownTopics.has(origin.topic))
      throw cannotRedrive(
        letter,
        `the queue has no offsets in topic '${origin.topic}'; choose a destination topic`,
      )
    // Without the copy, a dead letter holds only a reference. The config may have changed since it was written.
    const original =
      letter.key === null && letter.value === null ? await findRecord(requests, origin, options) : letter
    if (original === null && !isCopied)
      throw cannotRedrive(
        letter,
        `it has no payload and the original record is gone; discard it, and set ${COPY_CONFIG}`,
      )
    const { key, value, headers } = original ?? letter
    const destination = topic === undefined ? { topic: origin.topic, partition: origin.partition } : { topic }
    return {
      ...destination,
      key,
      value,
      headers: headers.map((header) => [header.key, header.value] as const),
    }
  }

  const deliveryTimeoutMs = requests.timeoutMs(options)
  const producerOptions = { mayCreateTopics: false, deliveryTimeoutMs, lineTimeoutMs: deliveryTimeoutMs }
  const producer = new Producer(cluster, producerOptions, () => undefined)
  try {
    return await consume(requests, groupId, options, async (letters) => {
      const records: ProducerRecord[] = []
      for (const letter of letters) records.push(await recordOf(letter))
      await producer.sendAll(records, { signal })
    })
  } finally {
    await producer.abort()
  }
}

async function consume(
  requests: AdminRequests,
  groupId: string,
  options: DeadLetterOptions,
  handle: (letters: readonly DeadLetter[]) => Promise<void>,
): Promise<number> {
  let count = 0
  for await (const { letters, next } of pages(requests, groupId, options)) {
    if (letters.length > 0) await handle(letters)
    await alterGroupOffsets(requests, redriveGroupOf(groupId), [next], options)
    count += letters.length
  }
  return count
}

async function* pages(
  requests: AdminRequests,
  groupId: string,
  options: DeadLetterOptions,
): AsyncGenerator<Page> {
  checkList('Cannot read dead letters', [groupId], 'billing')
  let remaining = options.limit === undefined ? Infinity : wholeNumber('limit', options.limit, 1)
  const { deadLetterTopic = '' } = await describeSettings(requests, groupId, options)
  if (deadLetterTopic === '') {
    const message = `Cannot read dead letters of queue '${groupId}': it has no dead-letter topic; configure one`
    throw new ClientError('INVALID_CONFIG', message)
  }
  for (const range of await pendingRanges(requests, groupId, deadLetterTopic, options)) {
    const { topic, partition, startOffset, endOffset } = range
    for await (const batch of read(requests, { topic, partition, offset: startOffset }, options)) {
      const letters = batch.records
        .flatMap((record) => (record.offset < endOffset ? (deadLetterOf(record, groupId) ?? []) : []))
        .slice(0, remaining)
      remaining -= letters.length
      const offset = remaining === 0 ? letters.at(-1)!.offset + 1 : Math.min(batch.nextOffset, endOffset)
      yield { letters, next: { topic, partition, offset } }
      if (remaining === 0) return
      if (offset === endOffset) break
    }
  }
}

/** Reads a partition to its end. Each batch must arrive within the call's timeout. */
async function* read(
  requests: AdminRequests,
  { topic, partition, offset }: QueueOffset,
  options: AdminOptions,
): AsyncGenerator<ConsumerBatch> {
  const { cluster } = requests
  const consumer = new Consumer(cluster, { untilEnd: true, onOutOfRange: 'beginning' }, () => undefined)
  try {
    consumer.assign([{ topic, partition, from: offset }])
    const batches = consumer.batches({ signal: options.signal })
    for (;;) {
      const cancel = cluster.ports.clock.after(requests.timeoutMs(options), () => void consumer.close())
      const result = await batches.next().finally(cancel)
      if (consumer.isClosed) {
        const message = `Cannot read ${topic}-${partition}: its leader does not respond`
        throw new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, topic, partition })
      }
      if (result.done === true) return
      yield result.value
    }
  } finally {
    await consumer.close()
  }
}

async function findRecord(
  requests: AdminRequests,
  at: QueueOffset,
  options: AdminOptions,
): Promise<ConsumerRecord | null> {
  try {
    for await (const { records } of read(requests, at, options))
      return records.find(({ offset }) => offset === at.offset) ?? null
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
  }
  return null
}

/** Returns null for a record that is no dead letter of this queue. */
function deadLetterOf(record: ConsumerRecord, groupId: string): DeadLetter | null {
  // The last of each: the broker appends its headers to those of the original record.
  const text = (name: string): string | null => {
    const value = record.headers.findLast(({ key }) => key === HEADER_PREFIX + name)?.value ?? null
    return value === null ? null : decodeUtf8(value, 0, value.length)
  }
  const number = (name: string): number => (/^\d{1,15}$/.test(text(name) ?? '') ? Number(text(name)) : -1)
  const [topic, partition, offset] = [text('topic'), number('partition'), number('offset')]
  if (text('group') !== groupId || topic === null || partition < 0 || offset < 0) return null
  return {
    ...record,
    headers: record.headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)),
    origin: { topic, partition, offset },
    deliveryCount: number('delivery.count'),
    reason: text('message'),
  }
}

function cannotRedrive(letter: DeadLetter, cause: string): ClientError {
  const message = `Cannot redrive the dead letter at offset ${letter.offset} of ${letter.topic}-${letter.partition}: ${cause}`
  return new ClientError('INVALID_RECORD', message, locationOf(letter))
}
