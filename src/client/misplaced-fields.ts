/**
 * Finds a misplaced or misspelled name among the fields of a record or an item. Any other field is allowed, because the object may be
 * the application's own row, or something that the client has returned.
 */
import { editDistance } from '../base/edit-distance.ts'
import { ClientError } from './client-error.ts'

type Fields = Readonly<Record<string, unknown>>

/** The most field names whose result one finder remembers. It bounds the memory if a program generates names. */
const REMEMBERED_MAX = 1_000
/** The shortest names in which one typo, and two, are recognized. Shorter ones would match ordinary words. */
const ONE_TYPO_LENGTH_MIN = 3
const TWO_TYPOS_LENGTH_MIN = 9

/** The values with which a row from a database or a form declines a dry run. */
const NO = /^(false|no|off|0|)$/i

/** Returns a function that gives the one of `names` which a field equals or nearly equals, or null. */
export function nameFinder(names: readonly string[]): (field: string) => string | null {
  const found = new Map<string, string | null>()
  return (field) => {
    let name = found.get(field)
    if (name !== undefined) return name
    const spelling = field.toLowerCase().replace(/(?<=[a-z])[_-]/g, '')
    name = names.find((one) => isNear(spelling, one.toLowerCase())) ?? null
    if (found.size < REMEMBERED_MAX) found.set(field, name)
    return name
  }
}

function isNear(spelling: string, name: string): boolean {
  const typosMax = name.length >= TWO_TYPOS_LENGTH_MIN ? 2 : name.length >= ONE_TYPO_LENGTH_MIN ? 1 : 0
  return Math.abs(spelling.length - name.length) <= typosMax && editDistance(spelling, name) <= typosMax
}

/** Whether a field has no value, or belongs to a job that is passed on: a running job has a `signal`, and a listed one an `id`. */
export function isHarmless(item: object, field: string): boolean {
  if (((item as Fields)[field] ?? null) === null) return true
  return 'deliveryCount' in item && (field === 'signal' || (field === 'id' && 'state' in item))
}

/**
 * Rejects an item of a call that has one of the call's options or a request for a dry run, which would have no effect there.
 *
 * @param items - One item or an array.
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function checkItems(method: string, items: unknown, known: Readonly<Record<string, true>>): void {
  if (items === undefined) return
  const findName = nameFinder([...Object.keys(known), 'validateOnly', 'dryRun'])
  for (const item of [items].flat()) {
    if (typeof item !== 'object' || item === null) continue
    // Read the two requests for a dry run by name too, because they may be getters of a class.
    for (const field of [...Object.keys(item), 'validateOnly', 'dryRun']) {
      const name = findName(field)
      if (name === null || isHarmless(item, field)) continue
      const option = name === 'dryRun' ? 'validateOnly' : name
      if (option === 'validateOnly' && NO.test(String(Reflect.get(item, field)))) continue
      const remedy = option in known ? `Pass ${option} in the options` : `${method} has no dry run`
      const message = `Cannot use '${field}' in an item of ${method}: it has no effect there. ${remedy}`
      throw new ClientError('CLIENT_BAD_ARGUMENT', message)
    }
  }
}
