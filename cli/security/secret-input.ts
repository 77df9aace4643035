/** Reads secrets from files, stdin or a prompt. No flag takes a secret, because other users can see command lines. */
import { createReadStream } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import type { Context } from '../context.ts'
import { decodeText, findTextFault, type TextFault } from '../../src/base/decode-text.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { readAtMost } from '../read-at-most.ts'
import { printable } from '../terminal/terminal.ts'

/** The size limit of a secret file, far above any real password, token or key. */
const SECRET_BYTES_MAX = 16 * 1_048_576

/** Returns the file's text without a byte order mark or final newline. */
export async function readSecretFile(what: string, path: string): Promise<string> {
  return secretOf(`${what} file ${path}`, await readTextFile(what, path))
}

/** Reads a file that may have comments. The caller checks the parts that it uses, and passes the result to `refuseFault`. */
export async function readTextFile(what: string, path: string): Promise<string> {
  const bytes = await readAtMost(createReadStream(path), SECRET_BYTES_MAX).catch((error: unknown) => {
    const exitCode =
      codeOf(error) === 'ENOENT'
        ? EXIT.notFound
        : codeOf(error) === 'EACCES'
          ? EXIT.notAuthorised
          : EXIT.failed
    throw new CommandError(exitCode, `Cannot read the ${what} file: ${(error as Error).message}`)
  })
  if (bytes === null)
    throw new CommandError(EXIT.usage, `Cannot read the ${what} file: ${path} has more than 16 MiB`)
  return decodeText(bytes)
}

/** @param firstLine - The line of the file at which the checked text starts. */
export function refuseFault(source: string, fault: TextFault | null, firstLine = 1): void {
  if (fault === null) return
  const line = firstLine + fault.line - 1
  throw new CommandError(EXIT.usage, `Cannot use ${source}, line ${line}: ${fault.cause}`, fault.remedy)
}

export async function readPasswordFromStdin({ input }: Context): Promise<string> {
  const bytes = await readAtMost(input, SECRET_BYTES_MAX)
  if (bytes === null)
    throw new CommandError(EXIT.usage, 'Cannot read the password from stdin: it has more than 16 MiB')
  const password = secretOf('password from stdin', decodeText(bytes))
  if (/[\r\n]/.test(password))
    throw new CommandError(EXIT.usage, 'Cannot use the password from stdin: it has more than one line')
  return password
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

/** Removes the last line ending and blank lines after it. Spaces on the line are part of the secret. */
function secretOf(what: string, text: string): string {
  refuseFault(`the ${what}`, findTextFault(text, 'value'))
  const content = text.trimEnd()
  return nonEmpty(what, content + text.slice(content.length).split(/[\r\n]/, 1)[0]!)
}

function nonEmpty(what: string, secret: string): string {
  if (secret === '') throw new CommandError(EXIT.usage, `Cannot use the ${what}: it is empty`)
  return secret
}
