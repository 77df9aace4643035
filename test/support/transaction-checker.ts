/** Compares what transactional producers were told with what `read_committed` consumers read (docs/development/faults.md T1, T6). */

export interface WrittenRecord {
  /** Unique; the record's value. */
  readonly id: string
  readonly log: string
  /** Null unless the log is compacted. */
  readonly key: string | null
  /** Known for every record before the commit is requested. */
  offset: number | null
}

export interface WrittenTransaction {
  readonly id: string
  /** `aborted` also covers a transaction whose commit was never requested. */
  outcome: 'committed' | 'aborted' | 'unknown'
  /** At least one is in a log that is not compacted, and shows how an `unknown` outcome ended. */
  readonly records: WrittenRecord[]
  /** The group offset that it commits. The offsets of a group rise from one transaction to the next. */
  position: { readonly groupId: string; readonly offset: number } | null
}

export type SeenRecord = WrittenRecord & { readonly offset: number }

export interface Observations {
  /** By reader. Each has read every log from its beginning, until after the last transaction ended. */
  readonly reads: ReadonlyMap<string, readonly SeenRecord[]>
  /** The final committed offset, by group. */
  readonly positions: ReadonlyMap<string, number>
}

export const TRANSACTION_FAULT_KINDS = ['aborted read', 'lost transaction', 'torn transaction'] as const

export interface TransactionFault {
  readonly kind: (typeof TRANSACTION_FAULT_KINDS)[number] | 'duplicated'
  /** Begins with the invariant. */
  readonly message: string
}

export function checkTransactions(
  history: readonly WrittenTransaction[],
  { reads, positions }: Observations,
): TransactionFault[] {
  const seen = new Set([...reads.values()].flat().map(({ id }) => id))
  const committed = history.filter(
    ({ outcome, records }) =>
      outcome === 'committed' || (outcome === 'unknown' && records.some(({ id }) => seen.has(id))),
  )
  return [
    ...[...reads].flatMap(([reader, records]) => checkReader(committed, reader, records)),
    ...checkPositions(committed, positions),
  ]
}

function checkReader(
  committed: readonly WrittenTransaction[],
  reader: string,
  read: readonly SeenRecord[],
): TransactionFault[] {
  const faults: TransactionFault[] = []
  const allowed = new Set(committed.flatMap(({ records }) => records.map(({ id }) => id)))
  const seen = new Set<string>()
  const newest = new Map<string, number>()
  for (const { id, log, key, offset } of read) {
    const what = `${reader} read ${id} at offset ${offset} of ${log}`
    if (!allowed.has(id))
      faults.push({ kind: 'aborted read', message: `T6: ${what}, which was not committed` })
    if (seen.has(id)) faults.push({ kind: 'duplicated', message: `T6: ${what} for the second time` })
    seen.add(id)
    if (key !== null) newest.set(`${log} ${key}`, offset)
  }
  const isSuperseded = ({ log, key, offset }: WrittenRecord) =>
    key !== null && (newest.get(`${log} ${key}`) ?? -1) > (offset ?? Infinity)
  for (const { id, records } of committed) {
    const missing = records.filter((record) => !seen.has(record.id) && !isSuperseded(record))
    if (missing.length === 0) continue
    faults.push({
      kind: records.some((record) => seen.has(record.id)) ? 'torn transaction' : 'lost transaction',
      message: `T1: ${id} committed, but ${reader} did not read ${missing.map(({ log, offset }) => `offset ${offset} of ${log}`).join(', ')}`,
    })
  }
  return faults
}

function checkPositions(
  committed: readonly WrittenTransaction[],
  positions: Observations['positions'],
): TransactionFault[] {
  const expected = new Map<string, number>()
  for (const { position } of committed) if (position !== null) expected.set(position.groupId, position.offset)
  return [...new Set([...expected.keys(), ...positions.keys()])]
    .filter((groupId) => expected.get(groupId) !== positions.get(groupId))
    .map((groupId) => ({
      kind: 'torn transaction',
      message: `T1: group ${groupId} has offset ${positions.get(groupId)}, but committed transactions left ${expected.get(groupId)}`,
    }))
}
