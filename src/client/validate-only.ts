/**
 * Reads an admin call's request for a dry run.
 *
 * Invariant: such a request is either honoured or rejected, even if its option name is misspelled. Ignoring the request would
 * make the change for real.
 */
import { editDistance } from '../base/edit-distance.ts'
import { flag } from './check-options.ts'
import { ClientError } from './client-error.ts'

const DRY_RUN_NAMES = ['validateonly', 'validate', 'dryrun']
const ITEM_DRY_RUN_NAME = /^[_-]*(validate[_-]*only|dry[_-]*run)[_-]*$/i

/**
 * Whether the options of an admin call request a dry run (`validateOnly`), in which the call changes nothing.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT` if a dry run is requested under another name, such as `dryRun`.
 */
export function isRequested(options: { readonly validateOnly?: boolean | undefined }): boolean {
  const name = requestedNames(options).find((each) => each !== 'validateOnly')
  if (name === undefined) return flag('validateOnly', options.validateOnly ?? false)
  throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use option '${name}': did you mean 'validateOnly'?`)
}

/** Rejects a dry-run option in a call that changes something and has no dry run. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function rejectDryRun(method: string, options: unknown): void {
  const [name] = requestedNames(options)
  if (name !== undefined) throw noDryRun(method, name)
}

/**
 * Rejects a dry-run field in an item of a call. Merely similar names are allowed, because an item may be the application's own
 * row, with fields such as `validTo`.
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

/** The object's own keys, plus the two usual dry-run names, which may be inherited from a prototype. */
function namesOf(given: object): string[] {
  return ['validateOnly', 'dryRun', ...Object.keys(given)]
}

/** Whether a value requests a dry run. It accepts values such as `1` and `'true'`, which a database or a form may supply. */
function isTrue(value: unknown): boolean {
  return typeof value === 'string' ? !/^(false|no|off|0|)$/i.test(value) : Boolean(value)
}

function noDryRun(subject: string, name: string): ClientError {
  const message = `Cannot use option '${name}': ${subject} has no dry run. Nothing was changed`
  return new ClientError('CLIENT_BAD_ARGUMENT', message)
}
