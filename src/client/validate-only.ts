/**
 * Reads an admin call's request for a dry run.
 *
 * Invariant: such a request is honoured or rejected, also if it is misspelled. Ignoring it would make the change.
 */
import { editDistance } from '../base/edit-distance.ts'
import { flag } from './check-options.ts'
import { ClientError } from './client-error.ts'

const DRY_RUN_NAMES = ['validateonly', 'validate', 'dryrun']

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
  if (name === undefined) return
  const message = `Cannot use option '${name}': ${method} has no dry run. Nothing was changed`
  throw new ClientError('CLIENT_BAD_ARGUMENT', message)
}

export function isDryRunName(name: string): boolean {
  return DRY_RUN_NAMES.some((known) => editDistance(name.toLowerCase(), known) <= 2)
}

function requestedNames(options: unknown): string[] {
  const given = Object(options) as Readonly<Record<string, unknown>>
  // The usual names are also found in a prototype.
  return [...new Set(['validateOnly', 'dryRun', ...Object.keys(given)])].filter(
    (name) => (given[name] ?? false) !== false && isDryRunName(name),
  )
}
