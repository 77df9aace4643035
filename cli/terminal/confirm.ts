/** Prompts the user for confirmation before an irreversible action. */
import { createInterface } from 'node:readline/promises'
import type { Context } from '../context.ts'

/** Whether the user can be prompted, which needs a terminal for both stdin and stderr. */
export function canAsk({ input, err }: Context): boolean {
  return input.isTTY === true && err.isTty
}

/** @returns Whether the answer was yes; Ctrl-C and Ctrl-D are a no. */
export async function confirm({ input, err }: Context, text: string): Promise<boolean> {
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
