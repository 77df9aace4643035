/** Reads a call's request for a dry run. Invariant: it is either honoured or rejected, because ignoring it would make the change for real. */
import { checkOptions, flag } from './check-options.ts'
import { ClientError } from './client-error.ts'

/** Whether the options of a call request a dry run, in which the call changes nothing. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function isRequested(options: { readonly validateOnly?: boolean | undefined }): boolean {
  return flag('validateOnly', options.validateOnly ?? false)
}

/**
 * Checks the options of an admin or registry call.
 *
 * @param known - The valid option names, or null if the call checks them itself and has no dry run.
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function checkCall(
  method: string,
  options: unknown,
  known: Readonly<Record<string, true>> | null,
): void {
  // Read these by name, because they may be getters of a class, which `checkOptions` does not see.
  const { validateOnly, dryRun } = Object(options) as Readonly<Record<string, unknown>>
  const hasDryRun = known !== null && 'validateOnly' in known
  if (Boolean(dryRun) || (Boolean(validateOnly) && !hasDryRun)) {
    const cause = hasDryRun ? "did you mean 'validateOnly'?" : `${method} has no dry run. Nothing was changed`
    const name = dryRun ? 'dryRun' : 'validateOnly'
    throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use option '${name}': ${cause}`)
  }
  if (known !== null) checkOptions(`the options of ${method}`, options, known)
  if (hasDryRun) isRequested(options as object)
}
