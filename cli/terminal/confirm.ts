/** The one rule for actions that cannot be undone: ask on a terminal, and otherwise require `--yes`. */
import { createInterface } from 'node:readline/promises'
import { Option } from 'commander'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { printable } from './terminal.ts'

export interface ConfirmationOptions {
  readonly yes?: boolean | undefined
}

export interface Confirmation {
  /** What the command does, after "Cannot", such as `delete topics`. */
  readonly action: string
  /** What will be lost, as a sentence without its period. */
  readonly effect: string
  /** Prints more about it to stderr. It is called only if confirmation is still needed. */
  readonly show?: () => Promise<void>
  /** What the user must know after a refusal. */
  readonly aftermath?: string
}

export function yesOption(): Option {
  return new Option('-y, --yes', 'do not ask for confirmation; required without a terminal')
}

/** Whether the user can be prompted, which needs a terminal for both stdin and stderr. */
export function canAsk({ input, err }: Context): boolean {
  return input.isTTY === true && err.isTty
}

/** @throws {CommandError} Unless the user has passed `--yes`, or confirms on a terminal. */
export async function requireConfirmation(
  context: Context,
  { yes }: ConfirmationOptions,
  { action, effect, show, aftermath }: Confirmation,
): Promise<void> {
  if (yes === true) return
  await show?.()
  const text = printable(`${effect}. The cluster is ${context.address ?? 'unknown'}`)
  const note = aftermath === undefined ? '' : `. ${aftermath}`
  if (!canAsk(context))
    throw new CommandError(
      EXIT.usage,
      `Cannot ${action}: there is no terminal to confirm it. ${text}`,
      `Add --yes${note}`,
    )
  if (!(await ask(context, `${text}. Continue?`)))
    throw new CommandError(EXIT.failed, `Cannot ${action}: not confirmed`, `Enter y, or use --yes${note}`)
}

/** @returns Whether the answer was yes; Ctrl-C and Ctrl-D are a no. */
async function ask({ input, err }: Context, text: string): Promise<boolean> {
  const question = createInterface({ input, output: err.stream })
  const abort = new AbortController()
  question.on('close', () => abort.abort())
  try {
    const answer = await question.question(`${text} [y/N] `, { signal: abort.signal })
    return /^y(es)?$/i.test(answer.trim())
  } catch {
    await err.line()
    return false
  } finally {
    question.close()
  }
}
