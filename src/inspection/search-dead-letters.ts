/**
 * Finds and counts the dead letters that match a filter. A search reads them in steps, one limited batch at a time.
 *
 * Invariant: a tally's `selection` covers exactly the dead letters that it counted, and none that arrive later.
 */
import { minOf } from '../base/arrays.ts'
import type { Client, DeadLetter, DeadLetterOptions, QueueOffset } from '../client.ts'
import { Admin } from '../client/admin/admin.ts'
import { deadLettersAmong } from '../client/admin/admin-dead-letters.ts'
import { pendingRanges } from '../client/admin/dead-letter-ranges.ts'
import { readBatchesAt, readRecordAt } from '../client/admin/records-at.ts'
import { outcomeTopic } from '../queue-model/queue-topics.ts'
import { OUTCOME_PARTITION } from '../records/job-outcomes.ts'
import { DEDUPLICATION_ID_HEADER } from '../records/record-ids.ts'
import { containsText, findHeader, placeText, type ReadOptions } from './job-text.ts'
import type { Found } from './search-jobs.ts'

export type LetterPlace = Pick<DeadLetter, 'partition' | 'offset'>

export interface LetterFilter {
  /**
   * The text to search for: a part of the name, key, ID, value or error, or the full position of the dead letter or its original
   * job. Empty matches all.
   */
  readonly text: string
  /** Matches only the dead letters whose `errorOf` equals this text. */
  readonly error?: string | undefined
  /** Matches only the dead letters of jobs with exactly this name. */
  readonly name?: string | undefined
}

export interface LetterSearch extends LetterFilter, ReadOptions {
  /** Formats a dead letter's error text as the user sees it. The `error` filter also matches this form. */
  readonly show?: ((error: string) => string) | undefined
  readonly only?: readonly LetterPlace[] | undefined
  readonly after?: LetterPlace | undefined
  /** Matches only the dead letters of the job at this position. */
  readonly origin?: QueueOffset | undefined
  /** The maximum number of matches. */
  readonly limit: number
}

export interface Tally {
  readonly count: number
  readonly searchedCount: number
  /** The errors with their counts, the most frequent first. */
  readonly errors: readonly ErrorCount[]
  /** The number of matches whose errors are not in `errors`, because there were too many different errors. */
  readonly otherCount: number
  /** Whether the search has ended. Only then is `selection` complete. */
  readonly isDone: boolean
  /** Whether there are more matches than the limit. */
  readonly hasMore: boolean
  /** The options that make a redrive or discard act on these matches. */
  readonly selection: Pick<DeadLetterOptions, 'only' | 'upTo'>
}

/** What one fetch shows about the place of a job's dead letter. */
interface Probe {
  readonly letter: DeadLetter | null
  /** It has the dead letter of a later job of the same partition. */
  readonly isPast: boolean
  /** It was written too long after the job's outcome. */
  readonly isLate: boolean
  readonly nextOffset: number
}

export interface ErrorCount {
  readonly error: string
  readonly count: number
}

/**
 * A search reads dead letters in batches of about this many bytes. The number of dead letters in each batch is estimated from the
 * sizes in the previous batch.
 */
const STEP_BYTES = 16 * 2 ** 20
const STEP_LETTERS = { first: 101, max: 2000 }
/** How long after its outcome a dead letter is normally written, at most, in ms. */
const COPY_MS = 60_000
/** The size of a fetch in the search for one dead letter. A leader writes batches of up to this size. */
const PROBE_BYTES = 262_144
/** The most distinct errors to count. A limit is needed because errors that contain an ID are all different. */
const ERRORS_MAX = 1000

/** The text by which dead letters are grouped: the first line of the handler's error, or else the broker's reason. */
export function errorOf({ error, reason }: DeadLetter): string {
  return (error ?? reason ?? '').trim().split(/\r?\n/, 1)[0]!.trimEnd() || 'Unknown'
}

/** The `id` with which the job was sent. */
export function sentIdOf(letter: DeadLetter): string | null {
  return findHeader(letter, DEDUPLICATION_ID_HEADER)
}

export function letterId({ partition, offset }: LetterPlace): string {
  return `${partition}:${offset}`
}

/**
 * Reads dead letters one batch at a time, and yields the matches so far after each batch. Ends when the page is full or no dead
 * letter is left.
 */
export async function* searchDeadLetters(
  client: Client,
  groupId: string,
  search: LetterSearch,
): AsyncGenerator<Found<DeadLetter, LetterPlace>> {
  const rows: DeadLetter[] = []
  for await (const step of steps(client, groupId, search)) {
    for (const letter of step.rows) rows.push(detached(letter))
    yield { ...step, rows: [...rows] }
  }
}

/**
 * Like `searchDeadLetters`, but newest first. It reads each partition backwards, and merges them by time.
 *
 * @param before - The dead letters of earlier pages. The oldest of each partition is enough.
 */
export async function* searchNewestDeadLetters(
  client: Client,
  { groupId, topic }: { readonly groupId: string; readonly topic: string },
  search: Omit<LetterSearch, 'only' | 'after'>,
  before: readonly LetterPlace[],
): AsyncGenerator<Found<DeadLetter, LetterPlace>> {
  const { limit, signal, timeoutMs } = search
  const ranges = await pendingRanges(Admin.requestsOf(client.admin()), groupId, topic, { signal, timeoutMs })
  let rows: DeadLetter[] = []
  let searchedCount = 0
  const found = (): Found<DeadLetter, LetterPlace> => ({
    rows: rows.slice(0, limit),
    searchedCount,
    next: rows.length > limit ? rows[limit - 1]! : null,
  })
  for (const { partition, startOffset, endOffset } of ranges) {
    const others = rows
    const own: DeadLetter[] = []
    let end = minOf([endOffset, ...before.flatMap((one) => (one.partition === partition ? one.offset : []))])
    for (let count = STEP_LETTERS.first; end > startOffset && own.length <= limit;) {
      const [after, upTo] = [
        { partition, offset: Math.max(startOffset, end - count) - 1 },
        [{ partition, offset: end - 1 }],
      ]
      const letters = await client
        .admin()
        .listDeadLetters(groupId, { after, upTo, limit: count, signal, timeoutMs })
      for (const letter of letters.toReversed()) {
        if (own.length > limit) break
        if (await matches(client, letter, search)) own.push(detached(letter))
        searchedCount++
      }
      rows = mergeNewest(others, own, limit + 1)
      yield found()
      end = after.offset + 1
      count = nextStepCount(letters)
    }
  }
  yield found()
}

/**
 * Finds the dead letter of a job: by the time of its outcome, or else searching from the newest.
 *
 * @returns Null if it has none, or that was redriven or discarded.
 */
export async function findDeadLetter(
  client: Client,
  queue: { readonly groupId: string; readonly topic: string },
  origin: QueueOffset,
  options: ReadOptions,
  outcomeOffset = -1,
): Promise<DeadLetter | null> {
  const near =
    outcomeOffset < 0 ? null : await findAfterOutcome(client, queue, origin, outcomeOffset, options)
  if (near !== null) {
    const { partition, offset } = near
    const ranges = await pendingRanges(Admin.requestsOf(client.admin()), queue.groupId, queue.topic, options)
    const range = ranges.find((one) => one.partition === partition)
    return range !== undefined && offset >= range.startOffset && !range.handled.has(offset)
      ? detached(near)
      : null
  }
  const search = { ...options, text: '', origin, limit: 1 }
  for await (const { rows } of searchNewestDeadLetters(client, queue, search, []))
    if (rows.length > 0) return rows[0]!
  return null
}

/**
 * Finds a job's dead letter, even a handled one. A leader writes the outcomes of the jobs that have failed together, and then their
 * dead letters, in the order of the jobs' offsets and to one partition. So this bisects from the outcome's time on, with steps that
 * double. Later failures can have lower offsets and mislead it, in which case it reads on from that time.
 */
async function findAfterOutcome(
  client: Client,
  { groupId, topic }: { readonly groupId: string; readonly topic: string },
  origin: QueueOffset,
  outcomeOffset: number,
  options: ReadOptions,
): Promise<DeadLetter | null> {
  const admin = client.admin()
  const requests = Admin.requestsOf(admin)
  const outcome = { topic: outcomeTopic(groupId), partition: OUTCOME_PARTITION, offset: outcomeOffset }
  const timestamp = (await readRecordAt(requests, outcome, options))?.timestamp
  if (timestamp === undefined) return null
  const [described] = await admin.describeTopics([topic], options)
  const place = { topic, partition: origin.partition % described!.partitions.length }
  const [first, latest] = await admin.listOffsets(
    [
      { ...place, at: { timestamp } },
      { ...place, at: 'latest' },
    ],
    options,
  )
  const endOffset = latest!.offset ?? 0
  const startOffset = first!.offset ?? endOffset
  const probe = async (offset: number): Promise<Probe> => {
    const read = await readBatchesAt(requests, { ...place, offset }, PROBE_BYTES, options)
    const letters = deadLettersAmong(read.records, groupId).filter(
      (one) => one.origin.topic === origin.topic && one.origin.partition === origin.partition,
    )
    return {
      letter: letters.find((one) => one.origin.offset === origin.offset) ?? null,
      isPast: letters.some((one) => one.origin.offset > origin.offset),
      isLate: (read.records.at(-1)?.timestamp ?? 0) > (first!.timestamp ?? timestamp) + COPY_MS,
      nextOffset: read.endOffset,
    }
  }
  for (let [low, high] = [startOffset, endOffset]; low < high;) {
    const offset = low + Math.min(low - startOffset, Math.floor((high - low) / 2))
    const { letter, isPast, isLate, nextOffset } = await probe(offset)
    if (letter !== null) return letter
    if (isPast || isLate) high = offset
    else low = nextOffset
  }
  for (let offset = startOffset; offset < endOffset;) {
    const { letter, isLate, nextOffset } = await probe(offset)
    if (letter !== null || isLate) return letter
    offset = nextOffset
  }
  return null
}

/** Keeps the order within each list, even if a clock went back, so that paging skips nothing. */
function mergeNewest(a: readonly DeadLetter[], b: readonly DeadLetter[], countMax: number): DeadLetter[] {
  const merged: DeadLetter[] = []
  for (let [i, j] = [0, 0]; merged.length < Math.min(countMax, a.length + b.length);)
    merged.push((a[i]?.timestamp ?? -Infinity) >= (b[j]?.timestamp ?? -Infinity) ? a[i++]! : b[j++]!)
  return merged
}

/** Counts the matching dead letters by error, and yields the running tally after each batch that it reads. It keeps no payloads. */
export async function* tallyDeadLetters(
  client: Client,
  groupId: string,
  search: LetterSearch,
): AsyncGenerator<Tally> {
  const isFiltered =
    search.text !== '' || (search.error ?? search.name ?? search.only ?? search.after) !== undefined
  const counts = new Map<string, number>()
  const only: LetterPlace[] = []
  const lastPlaces = new Map<number, LetterPlace>()
  let [count, otherCount] = [0, 0]
  for await (const { rows, searchedCount, next, isFull } of steps(client, groupId, search)) {
    for (const letter of rows) {
      const { partition, offset } = letter
      const error = errorOf(letter)
      if (counts.has(error) || counts.size < ERRORS_MAX) counts.set(error, (counts.get(error) ?? 0) + 1)
      else otherCount++
      if (isFiltered) only.push({ partition, offset })
      else lastPlaces.set(partition, { partition, offset })
    }
    count += rows.length
    yield {
      count,
      searchedCount,
      errors: Array.from(counts, ([error, count]) => ({ error, count })).sort((a, b) => b.count - a.count),
      otherCount,
      isDone: isFull || next === null,
      hasMore: isFull,
      selection: isFiltered ? { only } : { upTo: [...lastPlaces.values()] },
    }
  }
}

/** Reads dead letters one batch at a time, and yields only the new matches of each batch. */
async function* steps(
  client: Client,
  groupId: string,
  search: LetterSearch,
): AsyncGenerator<Found<DeadLetter, LetterPlace> & { readonly isFull: boolean }> {
  const { only, signal, timeoutMs } = search
  let { after, limit: room } = search
  let searchedCount = 0
  for (let limit = STEP_LETTERS.first; ;) {
    const letters = await client.admin().listDeadLetters(groupId, { only, after, limit, signal, timeoutMs })
    const rows: DeadLetter[] = []
    let isFull = false
    for (const letter of letters) {
      const isMatch = await matches(client, letter, search)
      isFull = isMatch && rows.length === room
      if (isFull) break
      if (isMatch) rows.push(letter)
      searchedCount++
      after = { partition: letter.partition, offset: letter.offset }
    }
    room -= rows.length
    const next = isFull || letters.length === limit ? after! : null
    yield { rows, searchedCount, next, isFull }
    if (isFull || next === null) return
    limit = nextStepCount(letters)
  }
}

function nextStepCount(letters: readonly DeadLetter[]): number {
  const bytes = letters.reduce((sum, { key, value }) => sum + (key?.length ?? 0) + (value?.length ?? 0), 1)
  return Math.min(STEP_LETTERS.max, Math.ceil((STEP_BYTES / bytes) * Math.max(1, letters.length)))
}

async function matches(client: Client, letter: DeadLetter, search: LetterSearch): Promise<boolean> {
  const { text, error, name, origin, show } = search
  if (origin !== undefined && placeText(letter.origin) !== placeText(origin)) return false
  if (name !== undefined && letter.name !== name) return false
  if (error !== undefined && errorOf(letter) !== error && show?.(errorOf(letter)) !== error) return false
  if (text === '' || text === letterId(letter) || text === placeText(letter.origin)) return true
  return containsText(
    client,
    text,
    [letter.name, letter.key, sentIdOf(letter), letter.value, letter.error ?? letter.reason],
    search,
  )
}

/** Copies a dead letter's bytes. Those of a fetched record are views that would keep the whole response in memory. */
function detached(letter: DeadLetter): DeadLetter {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)
  const headers = letter.headers.map(({ key, value }) => ({ key, value: copy(value) }))
  return { ...letter, key: copy(letter.key), value: copy(letter.value), headers }
}
