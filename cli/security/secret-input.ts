/** Reads secrets from files, stdin or a prompt. No flag takes a secret, because other users can see command lines. */
import { readFile } from 'node:fs/promises'
import { createInterface } from 'node:readline/promises'
import { text } from 'node:stream/consumers'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { printable } from '../terminal/terminal.ts'

/** Returns the file's text without a byte order mark or final newline. */
export async function readSecretFile(what: string, path: string): Promise<string> {
  const bytes = await readFile(path).catch((error: unknown) => {
    const exitCode =
      codeOf(error) === 'ENOENT'
        ? EXIT.notFound
        : codeOf(error) === 'EACCES'
          ? EXIT.notAuthorised
          : EXIT.failed
    throw new CommandError(exitCode, `Cannot read the ${what} file: ${(error as Error).message}`)
  })
  return nonEmpty(`${what} file ${path}`, new TextDecoder().decode(bytes))
}

export async function readPasswordFromStdin({ input }: Context): Promise<string> {
  return nonEmpty('password from stdin', await text(input))
}

/** Prompts on the terminal without echo. */
export async function promptPassword({ input, err }: Context, prompt: string): Promise<string> {
  const reader = createInterface({ input, terminal: true, historySize: 0 })
  const closed = new AbortController()
  reader.on('close', () => closed.abort())
  err.stream.write(`${printable(prompt)}: `)
  const password = await reader.question('', { signal: closed.signal }).catch(() => null)
  reader.close()
  await err.line()
  if (password === null) throw new CommandError(EXIT.interrupted, 'Cannot read the password: interrupted')
  return nonEmpty('password', password)
}

function nonEmpty(what: string, content: string): string {
  const secret = content.replace(/\r?\n$/, '')
  if (secret === '') throw new CommandError(EXIT.usage, `Cannot use the ${what}: it is empty`)
  return secret
}
