/**
 * Starts and stops a command on Windows, where npm, npx and the commands in node_modules/.bin are batch files.
 *
 * Only cmd.exe can run a batch file, and it interprets its command line. `cross-spawn` escapes that line with carets, which is not enough
 * for a file such as npm.cmd that expands its arguments a second time. Here, arguments stay inside quotes through both expansions.
 */
import { execFile, type ChildProcess } from 'node:child_process'
import { statSync } from 'node:fs'
import { win32 } from 'node:path'

type Environment = Readonly<Record<string, string | undefined>>

export interface Invocation {
  readonly program: string
  readonly args: readonly string[]
  readonly env: Environment
  readonly windowsVerbatimArguments?: boolean
}

/** The executable extensions, in the order in which cmd.exe tries them. */
const EXTENSIONS = ['.com', '.exe', '.bat', '.cmd']
const BATCH_FILE = /\.(bat|cmd)$/i
/**
 * The command line is passed in this environment variable. cmd.exe cannot escape `%` on its command line, but does not expand `%`
 * in a variable's value.
 */
const LINE_VARIABLE = 'MILLRACE_LOCK_COMMAND'
const PLAIN_ARGUMENT = /^[\w#$*+\-./:?@\\]+$/
/** The limit of cmd.exe. */
const LINE_LENGTH_MAX = 8191
const TASKKILL_MS_MAX = 10_000

/**
 * Runs a batch file through cmd.exe, and leaves any other command as it is.
 *
 * @throws {Error} If an argument of a batch file has a line break or the line is too long, because cmd.exe would drop the rest.
 */
export function windowsCommand(command: Invocation, isFile = isExistingFile): Invocation {
  const { program, args, env } = command
  const file = candidatesFor(program, env).find(isFile)
  if (file === undefined || !BATCH_FILE.test(file)) return command
  if (args.some((argument) => /[\r\n]/.test(argument)))
    throw new Error('it is a batch file, whose arguments cannot contain line breaks')
  const line = [`"${file}"`, ...args.map(quote)].join(' ')
  if (line.length > LINE_LENGTH_MAX)
    throw new Error(`it is a batch file, whose command line cannot exceed ${LINE_LENGTH_MAX} characters`)
  return {
    program: systemProgram('cmd.exe', env),
    // /d skips the user's AutoRun commands, and /v:off leaves `!` alone.
    args: ['/d', '/v:off', '/s', '/c', `"%${LINE_VARIABLE}%"`],
    env: { ...env, [LINE_VARIABLE]: line },
    windowsVerbatimArguments: true,
  }
}

/** Ends a process and its descendants at once. Ending only cmd.exe would leave its program running. */
export function killTree(child: ChildProcess, env: Environment): Promise<void> {
  const args = ['/pid', String(child.pid), '/t', '/f']
  return new Promise((resolve) => {
    execFile(systemProgram('taskkill.exe', env), args, { timeout: TASKKILL_MS_MAX }, (error) => {
      if (error !== null) child.kill('SIGKILL')
      resolve()
    })
  })
}

/** The paths at which Windows looks for a program, in order. */
function candidatesFor(program: string, env: Environment): string[] {
  const path = (variable(env, 'PATH') ?? '').replaceAll('"', '').split(';')
  const current = variable(env, 'NoDefaultCurrentDirectoryInExePath') === undefined ? ['.'] : []
  const directories = /[\\/:]/.test(program) ? ['.'] : [...current, ...path.filter((one) => one !== '')]
  // Never try the name without an extension, because npm puts an extensionless sh script beside each batch file.
  const extensions = EXTENSIONS.includes(win32.extname(program).toLowerCase()) ? [''] : EXTENSIONS
  return directories.flatMap((directory) =>
    extensions.map((extension) => win32.resolve(directory, program + extension)),
  )
}

/**
 * Quotes an argument. Quotes are doubled, because cmd.exe would treat `\"` as the end of the argument. Backslashes before a quote are
 * doubled for the program's own parser.
 */
function quote(argument: string): string {
  if (PLAIN_ARGUMENT.test(argument)) return argument
  return `"${argument.replace(/(\\*)("|$)/g, '$1$1$2$2')}"`
}

function systemProgram(name: string, env: Environment): string {
  return win32.join(variable(env, 'SystemRoot') ?? 'C:\\Windows', 'System32', name)
}

/** Looks up a variable without regard to case, as Windows does. A copy of `process.env` is case-sensitive. */
function variable(env: Environment, name: string): string | undefined {
  return Object.entries(env).find(([key]) => key.toLowerCase() === name.toLowerCase())?.[1]
}

function isExistingFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false // Like Windows, skip an entry of PATH that is missing or unreadable.
  }
}
