/**
 * Reads an admin call's request for a dry run.
 *
 * Invariant: such a request is honoured or rejected, in options also if it is misspelled. Ignoring it would make the change.
 */
import { editDistance } from '../base/edit-distance.ts'
import { flag } from './check-options.ts'
import { ClientError } from './client-error.ts'

const DRY_RUN_NAMES = ['validateonly', 'validate', 'dryrun']
const ITEM_DRY_RUN_NAME = /^[_-]*(validate[_-]*only|dry[_-]*run)[_-]*$/i

/**
 * Whether a call that has a dry run must change nothing.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT` for a request under another name than `validateOnly`.
 */
export function isRequested(options: { readonly validateOnly?: boolean | undefined }): boolean {
  const name = requestedNames(options).find((each) => each !== 'validateOnly')
  if (name === undefined) return flag('validateOnly', options.validateOnly ?? false)
  throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use option '${name}': did you mean 'validateOnly'?`)
}

/** For a call that changes something and has no dry run. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function rejectDryRun(method: string, options: unknown): void {
  const [name] = requestedNames(options)
  if (name !== undefined) throw noDryRun(method, name)
}

/**
 * An item may be the application's own row, with fields such as `validTo`. So a similar name is no request here.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function rejectDryRunInItem(method: string, item: object): void {
  const name = namesOf(item).find((each) => ITEM_DRY_RUN_NAME.test(each) && isTrue(Reflect.get(item, each)))
  if (name !== undefined) throw noDryRun(`an item of ${method}`, name)
}

export function isDryRunName(name: string): boolean {
  return DRY_RUN_NAMES.some((known) => editDistance(name.toLowerCase(), known) <= 2)
}

function requestedNames(options: unknown): string[] {
  const given = Object(options) as Readonly<Record<string, unknown>>
  return namesOf(given).filter((name) => (given[name] ?? false) !== false && isDryRunName(name))
}

/** The usual names are also found in a prototype. */
function namesOf(given: object): string[] {
  return ['validateOnly', 'dryRun', ...Object.keys(given)]
}

/** A database or a form may give `1` or `'true'`, and ignoring those would make the change. */
function isTrue(value: unknown): boolean {
  return typeof value === 'string' ? !/^(false|no|off|0|)$/i.test(value) : Boolean(value)
}

function noDryRun(subject: string, name: string): ClientError {
  const message = `Cannot use option '${name}': ${subject} has no dry run. Nothing was changed`
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}
