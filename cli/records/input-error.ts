/** An input that `produce` cannot turn into a record. The message is the cause; `produce` adds the file and line. */
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'

export function inputError(cause: string, advice: string | null = null): CommandError {
  return new CommandError(EXIT.failed, cause, advice)
}
