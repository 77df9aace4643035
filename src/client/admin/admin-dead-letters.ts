/**
 * Lists, redrives and discards the dead letters of a queue. Their headers follow KIP-1191. Control plane.
 *
 * Invariants:
 * - Progress passes a dead letter only after all in-sync replicas have acknowledged its copy.
 * - A call stops at the end offsets that it found first, so it ends even if redriven records fail again at once.
 */
import { decodeUtf8 } from '../../bytes/utf8.ts'
import { isOffsetCondition } from '../../records/append-conditions.ts'
import {
  checksumOf,
  DEAD_LETTER_HEADER_PREFIX as HEADER_PREFIX,
  NO_CHECKSUM,
} from '../../records/dead-letter-marks.ts'
import { jobNameOf } from '../../records/job-names.ts'
import { checkList, checkOptions, checkTopics, show } from '../check-options.ts'
import { ClientError, locationOf } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { Consumer } from '../consumer/consumer.ts'
import type { ConsumerBatch, ConsumerRecord } from '../consumer/consumer-options.ts'
import { GroupCoordinator } from '../cluster/group-coordinator.ts'
import { describeConfigs } from './admin-configs.ts'
import { alterGroupOffsets } from './admin-group-offsets.ts'
import type { DeadLetter, DeadLetterOptions, QueueOffset, RedriveOptions } from './admin-queue-types.ts'
import { ADMIN_OPTIONS, describePartitions, describeSettings } from './admin-queues.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'
import { pendingRanges, progressOf, redriveGroupOf } from './dead-letter-ranges.ts'
import type { PendingRange } from './dead-letter-ranges.ts'
import { RedriveSender } from './redrive-sender.ts'
import type { RedrivenRecord } from './redrive-sender.ts'

const COPY_CONFIG = 'errors.deadletterqueue.copy.record.enable'
const LISTED_BY_DEFAULT = 100
const OPTIONS = { ...ADMIN_OPTIONS, limit: true, only: true } as const

/** `checksum` is null if the header is missing. */
type Letter = DeadLetter & { readonly checksum: string | null }

interface Page {
  readonly letters: readonly Letter[]
  /** The progress after these letters and the records of other queues among them. */
  readonly progress: () => ReturnType<typeof progressOf>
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
    limit: options.limit ?? (options.only === undefined ? LISTED_BY_DEFAULT : undefined),
  }))
    for (const letter of letters) found.push(withoutChecksum(letter))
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
  checkOptions('the options of redriveDeadLetters', options, { ...OPTIONS, topic: true, token: true })
  checkList('Cannot redrive dead letters', [groupId], 'billing')
  const { cluster } = requests
  const { topic, signal, token } = options
  if (token !== undefined) wholeNumber('token', token, 0, Number.MAX_SAFE_INTEGER)
  if (topic !== undefined) checkTopics([topic])
  const [described] = await describeConfigs(requests, [{ type: 'group', name: groupId }], options)
  const isCopied = described!.configs.find(({ name }) => name === COPY_CONFIG)?.value !== 'false'
  // Headers are writable by any producer of the dead-letter topic, and must not direct this principal's writes elsewhere.
  const own =
    topic === undefined
      ? await describePartitions(requests, new GroupCoordinator(cluster, groupId), options)
      : []
  const ownTopics = new Set(own.map((one) => one.topic))

  const recordOf = async (letter: Letter): Promise<RedrivenRecord> => {
    const { origin, checksum } = letter
    if (topic === undefined && !ownTopics.has(origin.topic))
      throw cannotRedrive(
        letter,
        `the queue has no offsets in topic '${origin.topic}'; choose a destination topic`,
      )
    // Without the copy, a dead letter holds only a reference. The config may have changed since it was written.
    const isReference = letter.key === null && letter.value === null && checksum !== NO_CHECKSUM.copy
    const original = isReference ? await findRecord(requests, origin, options) : letter
    if (isReference && original !== null && checksum !== null && checksum !== checksumOf(original))
      throw cannotRedrive(
        letter,
        `it has no payload, and the record at offset ${origin.offset} of ${origin.topic}-${origin.partition} may be another job, as after a restore that renumbers offsets. Restore with --keep-offsets, or discard it and send the job again`,
      )
    if (original === null && (!isCopied || checksum !== null))
      throw cannotRedrive(
        letter,
        `it has no payload and the original record is gone; discard it, and set ${COPY_CONFIG}`,
      )
    const { key, value, headers } = original ?? letter
    const destination = topic === undefined ? { topic: origin.topic, partition: origin.partition } : { topic }
    const name = letter.name === undefined ? jobNameOf(headers) : new TextEncoder().encode(letter.name)
    return {
      name: topic === undefined ? name : null,
      ...destination,
      key,
      value,
      headers: headers
        .filter((header) => !isOffsetCondition(header.key))
        .map((header) => [header.key, header.value] as const),
    }
  }

  const sender = new RedriveSender(cluster, requests.timeoutMs(options), token)
  try {
    return await consume(requests, groupId, options, async (letters) => {
      const records: RedrivenRecord[] = []
      for (const letter of letters) records.push(await recordOf(letter))
      await sender.send(records, signal)
    })
  } finally {
    await sender.close()
  }
}

async function consume(
  requests: AdminRequests,
  groupId: string,
  options: DeadLetterOptions,
  handle: (letters: readonly Letter[]) => Promise<void>,
): Promise<number> {
  let count = 0
  for await (const { letters, progress } of pages(requests, groupId, options)) {
    const next = progress()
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
  const ranges = await pendingRanges(requests, groupId, deadLetterTopic, options)
  const chosen = options.only === undefined ? null : chosenOffsets(options.only, ranges)
  for (const range of ranges) {
    const { topic, partition } = range
    const handled = new Set(range.handled)
    const wanted = chosen === null ? null : (chosen.get(partition) ?? new Set<number>())
    if (wanted?.size === 0) continue
    const sorted = [...(wanted ?? [range.startOffset, range.endOffset - 1])].sort((a, b) => a - b)
    const endOffset = sorted.at(-1)! + 1
    const isSelected = ({ offset }: ConsumerRecord): boolean =>
      offset < endOffset && !handled.has(offset) && wanted?.has(offset) !== false
    for await (const batch of read(requests, { topic, partition, offset: sorted[0]! }, options)) {
      const letters = batch.records
        .flatMap((record) => (isSelected(record) ? (deadLetterOf(record, groupId) ?? []) : []))
        .slice(0, remaining)
      remaining -= letters.length
      const offset = remaining === 0 ? letters.at(-1)!.offset + 1 : Math.min(batch.nextOffset, endOffset)
      for (const letter of letters) if (wanted?.delete(letter.offset) === true) handled.add(letter.offset)
      if (wanted === null || letters.length > 0)
        yield {
          letters,
          progress: () => progressOf(range, wanted === null ? offset : range.startOffset, handled),
        }
      if (remaining === 0) return
      if (offset === endOffset) break
    }
    for (const offset of wanted ?? []) throw notPending(partition, offset)
  }
}

/** By partition. @throws {ClientError} If one is malformed, or lies outside the pending ranges. */
function chosenOffsets(
  only: NonNullable<DeadLetterOptions['only']>,
  ranges: readonly PendingRange[],
): Map<number, Set<number>> {
  const chosen = new Map<number, Set<number>>()
  const invalid = (value: unknown): ClientError =>
    new ClientError(
      'CLIENT_BAD_ARGUMENT',
      `Cannot use only: ${show(value)}, expected an array of { partition, offset }`,
    )
  if (!Array.isArray(only)) throw invalid(only)
  for (const one of only as readonly unknown[]) {
    const { partition, offset } = Object(one) as QueueOffset
    if (!Number.isSafeInteger(partition) || !Number.isSafeInteger(offset)) throw invalid(one)
    const range = ranges.find((each) => each.partition === partition)
    if (
      range === undefined ||
      offset < range.startOffset ||
      offset >= range.endOffset ||
      range.handled.has(offset)
    )
      throw notPending(partition, offset)
    chosen.set(partition, (chosen.get(partition) ?? new Set<number>()).add(offset))
  }
  return chosen
}

function notPending(partition: number, offset: number): ClientError {
  const message = `Cannot find dead letter ${partition}:${offset}: it was handled already, or is none of this queue. List the dead letters again`
  return new ClientError('OFFSET_OUT_OF_RANGE', message, { partition, offset })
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
function deadLetterOf(record: ConsumerRecord, groupId: string): Letter | null {
  // The last of each: the broker appends its headers to those of the original record.
  const text = (name: string): string | null => {
    const value = record.headers.findLast(({ key }) => key === HEADER_PREFIX + name)?.value ?? null
    return value === null ? null : decodeUtf8(value, 0, value.length)
  }
  const number = (name: string): number => (/^\d{1,15}$/.test(text(name) ?? '') ? Number(text(name)) : -1)
  const [topic, partition, offset] = [text('topic'), number('partition'), number('offset')]
  if (text('group') !== groupId || topic === null || partition < 0 || offset < 0) return null
  const [error, name] = [text('detail'), text('name')]
  return {
    ...record,
    headers: record.headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)),
    origin: { topic, partition, offset },
    deliveryCount: number('delivery.count'),
    reason: text('message'),
    checksum: text('checksum'),
    ...(error === null ? {} : { error }),
    ...(name === null ? {} : { name }),
  }
}

function withoutChecksum(letter: Letter): DeadLetter {
  const listed: DeadLetter & { checksum?: unknown } = { ...letter }
  delete listed.checksum
  return listed
}

function cannotRedrive(letter: DeadLetter, cause: string): ClientError {
  const message = `Cannot redrive the dead letter at offset ${letter.offset} of ${letter.topic}-${letter.partition}: ${cause}`
  return new ClientError('INVALID_RECORD', message, locationOf(letter))
}
