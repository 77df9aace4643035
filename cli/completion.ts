/**
 * Shell completion. `completion` prints a script for a shell, and that script calls `__complete` for the
 * candidates while a line is typed. The script contains no commands, so it never becomes stale.
 */
import { Argument, Command, type Option } from 'commander'
import { moveConnectFlags } from './connect-options.ts'
import { resolveConnection, type ConnectOptions } from './connect.ts'
import { completionScripts, type Shell } from './completion-scripts.ts'
import type { Context } from './context.ts'
import { ProfileStore } from './profile/profile-store.ts'

/** The timeout for fetching names, in ms. Completion must not hang, so slower results are dropped. */
const NAMES_TIMEOUT_MS = 500

/**
 * Matches names that would disturb the terminal, split into two candidates or be read as a flag. Any client can create a group
 * with such a name.
 */
const UNSAFE_NAME = /^-|[\p{C}\p{Zl}\p{Zp}]/u
/** Matches candidates that need no quoting in bash. Bash inserts a candidate unquoted, whereas zsh and fish quote it. */
const BASH_WORD = /^[\p{L}\p{M}\p{N}._:/@+,=%-]+$/u

export function completionCommand(context: Context): Command {
  return new Command('completion')
    .description(
      'Print a completion script. Commands, flags and the names of topics and groups are completed.\n\n' +
        'In ~/.bashrc:\n  eval "$(millrace completion bash)"\n' +
        'In ~/.zshrc, after compinit:\n  eval "$(millrace completion zsh)"\n' +
        'In ~/.config/fish/config.fish:\n  millrace completion fish | source',
    )
    .addArgument(new Argument('<shell>', 'the shell').choices([...completionScripts.keys()]))
    .action((shell: Shell) => context.out.write(completionScripts.get(shell)!))
}

export function completeCommand(context: Context): Command {
  return new Command('__complete')
    .argument('[words...]', 'the words after millrace, the last one being typed')
    .option('--line <text>', 'the line as it was typed up to the cursor, instead of words')
    .helpOption(false)
    .action(async (words: string[], options: { line?: string }, command: Command) => {
      const typed = options.line === undefined ? words : options.line.trimStart().split(/\s+/).slice(1)
      const candidates = await complete(command.parent!, typed, (what, bootstrap, profile) =>
        findNames(context, what, { bootstrap: bootstrap ?? undefined, profile }).then(
          (names) => names.filter((name) => !UNSAFE_NAME.test(name)),
          // A completion never shows an error.
          () => [],
        ),
      )
      const isBash = options.line !== undefined
      for (const candidate of candidates)
        if (!isBash || BASH_WORD.test(candidate)) await context.out.line(candidate)
    })
}

/**
 * Returns the candidates for the last word of a command line.
 *
 * @param words - After `millrace`; the last is being typed and may be empty.
 * @param names - Queries the broker at the address given by `-b`, or else at the default address.
 * @returns Nothing where the shell should offer files.
 */
export async function complete(
  program: Command,
  words: readonly string[],
  names: (what: Named, bootstrap: string | null, profile?: string) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  const typed = words.at(-1) ?? ''
  const { command, operands, pending, bootstrap, profile } = readWords(
    program,
    moveConnectFlags(program, words.slice(0, -1)),
  )
  const startsRight = (candidate: string): boolean => candidate.startsWith(typed)
  if (pending !== null) {
    const what = namedBy(pending.attributeName())
    const choices = pending.argChoices ?? (what === null ? [] : await names(what, bootstrap, profile))
    return choices.filter(startsRight)
  }
  if (typed.startsWith('-')) return flagsOf(command).filter(startsRight)
  if (command.commands.length > 0) {
    const visible = command.createHelp().visibleCommands(command)
    return visible.map((child) => child.name()).filter(startsRight)
  }
  const argument = argumentAt(command, operands.length)
  if (argument?.argChoices !== undefined) return argument.argChoices.filter(startsRight)
  const what = argument === null ? null : namedBy(argument.name())
  if (what === null) return []
  const known = await names(what, bootstrap, profile)
  return known.filter((name) => startsRight(name) && !operands.includes(name))
}

/** The kinds of names that can be completed. */
export type Named = 'topics' | 'groups' | 'profiles'

/** Returns which kind of name an argument or option takes, based on what the argument or option is called. */
function namedBy(name: string): Named | null {
  if (name === 'profile') return 'profiles'
  if (/^topics?$/.test(name)) return 'topics'
  return /^groups?$/.test(name) ? 'groups' : null
}

interface ReadWords {
  readonly command: Command
  /** Words that are neither commands nor options nor their values. */
  readonly operands: readonly string[]
  /** The option whose value is being typed. */
  readonly pending: Option | null
  readonly bootstrap: string | null
  readonly profile: string | undefined
}

function readWords(program: Command, words: readonly string[]): ReadWords {
  let command = program
  let pending: Option | null = null
  const values = new Map<string, string>()
  const operands: string[] = []
  for (const word of words) {
    if (pending !== null) {
      values.set(pending.name(), word)
      pending = null
    } else if (word.startsWith('-')) {
      const [name, value] = word.split('=', 2)
      const option = findOption(command, name!)
      if (option === null) continue
      if (value !== undefined) values.set(option.name(), value)
      if (value === undefined && (option.required || option.optional)) pending = option
    } else {
      const child: Command | undefined = command.commands.find((each) => each.name() === word)
      if (child === undefined) operands.push(word)
      else command = child
    }
  }
  const bootstrap = values.get('bootstrap') ?? values.get('bootstrap-server') ?? null
  return { command, operands, pending, bootstrap, profile: values.get('profile') }
}

function findOption(command: Command, flag: string): Option | null {
  return command.options.find(({ long, short }) => long === flag || short === flag) ?? null
}

function flagsOf(command: Command): readonly string[] {
  const visible = command.createHelp().visibleOptions(command)
  return visible.flatMap(({ long, short }) => long ?? short ?? [])
}

/** Returns the declared argument for the operand at `index`. Extra operands belong to the last argument if it is variadic. */
function argumentAt(command: Command, index: number): Argument | null {
  const { registeredArguments } = command
  const last = registeredArguments.at(-1)
  return registeredArguments[index] ?? (last?.variadic === true ? last : null)
}

/** Rejects if the broker does not respond in time. */
async function findNames(context: Context, what: Named, options: ConnectOptions): Promise<readonly string[]> {
  if (what === 'profiles') return [...(await ProfileStore.load(context)).profiles.keys()]
  const { Client } = await import('../src/index.ts')
  const client = new Client({
    ...(await resolveConnection(context, options)),
    bootstrapTimeoutMs: 0,
    connectTimeoutMs: NAMES_TIMEOUT_MS,
    requestTimeoutMs: NAMES_TIMEOUT_MS,
  })
  const timer = setTimeout(() => void client.close(), NAMES_TIMEOUT_MS)
  try {
    if (what === 'groups')
      return (await client.admin().listGroups({ onIncomplete: () => undefined })).map(
        ({ groupId }) => groupId,
      )
    const topics = await client.admin().listTopics()
    return topics.filter(({ isInternal }) => !isInternal).map(({ name }) => name)
  } finally {
    clearTimeout(timer)
    await client.close()
  }
}
