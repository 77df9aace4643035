/** Finds names with retired words, and references to files that do not exist (docs/development/style.md, rules 11 and 34). */
import { posix } from 'node:path'
import ts from 'typescript'

/** Each retired word, with what a name uses instead. */
const RETIRED_WORDS: Readonly<Record<string, string>> = {
  anew: 'again, reset or recreate',
  answer: 'response',
  answerer: 'target',
  atlas: 'damage policy',
  chore: 'task',
  claimant: 'owner or lease',
  consent: 'bounds or confirmation',
  deaf: 'unresponsive',
  defeated: 'ineffective',
  door: 'front end or entry point',
  doubt: 'suspicion or unknown outcome',
  entangled: 'blocked',
  era: 'writer epoch',
  guest: 'unreferenced',
  insist: 'retry',
  insistent: 'retried',
  leaving: 'leaked resource',
  life: 'run, incarnation or lifecycle',
  nobody: 'the name of the component',
  passage: 'forwarded request',
  platter: 'durable storage',
  room: 'space, capacity or budget',
  rot: 'corruption',
  said: 'logged',
  somebody: 'the name of the component',
  surgery: 'truncation',
  surrounding: 'dependency',
  told: 'reported or sent',
  trouble: 'fault or error',
  troubled: 'faulty',
  upkeep: 'maintenance',
  weather: 'fault schedule',
}
/** How many names still have each word. Lower a number when you rename some, and raise none. */
export const RETIRED_NAMES_MAX: Readonly<Record<string, number>> = {
  anew: 1,
  answer: 29,
  claimant: 2,
  doubt: 6,
  era: 2,
  guest: 1,
  insist: 1,
  life: 4,
  nobody: 1,
  room: 17,
  rot: 8,
  said: 4,
  told: 4,
  trouble: 1,
}
/** Only their plurals are retired: a member is "leaving" its group. */
const PLURAL_ONLY = ['leaving', 'surrounding']

function findRetiredWord(name: string): string | undefined {
  const words = name
    .replace(/([a-z\d])([A-Z])/g, '$1 $2')
    .toLowerCase()
    .split(/[^a-z]+/)
  return words
    .filter((word) => !PLURAL_ONLY.includes(word))
    .map((word) => word.replace(/s$/, ''))
    .find((word) => Object.hasOwn(RETIRED_WORDS, word))
}

/** Maps each identifier and path that has a retired word to a message. */
export function findRetiredNames(files: ReadonlyMap<string, string>): Map<string, string> {
  const found = new Map<string, string>()
  const { ScriptTarget, createSourceFile, forEachChild, isMemberName } = ts
  for (const [path, text] of files) {
    const names = new Set([path])
    const visit = (node: ts.Node): void => {
      if (isMemberName(node)) names.add(node.text.replace('#', ''))
      forEachChild(node, visit)
    }
    visit(createSourceFile(path, text, ScriptTarget.Latest))
    for (const name of names) {
      const word = findRetiredWord(name)
      if (word !== undefined)
        found.set(name, `${path}: ${name} has the retired word "${word}"; use ${RETIRED_WORDS[word]}`)
    }
  }
  return found
}

/** Finds the pages that a file names, and the source files that its comments name, which are not the end of any of `paths`. */
export function findMissingReferences(
  files: ReadonlyMap<string, string>,
  paths: readonly string[],
): string[] {
  const endings = new Set(
    paths.flatMap((path) => path.split('/').map((_, index, parts) => parts.slice(index).join('/'))),
  )
  return [...files].flatMap(([path, text]) =>
    text.split('\n').flatMap((line, index) => {
      const commentStart = /^\s*\/?\*|(^|\s)\/\/ /.exec(line)?.index ?? Infinity
      return [...line.matchAll(/(?<![\w./*:-])[\w./-]*\w\.(md|tsx?)\b/g)]
        .filter((match) => match.index > commentStart || match[1] === 'md')
        .map(([name]) => (name.startsWith('.') ? posix.join(posix.dirname(path), name) : name))
        .filter((name) => !endings.has(name))
        .map((name) => `${path}:${index + 1} refers to ${name}, which does not exist`)
    }),
  )
}

/** Finds the jobs and shards of `.ci/run` that a page names, and that are not among `shards`. */
export function findMissingJobs(pages: ReadonlyMap<string, string>, shards: readonly string[]): string[] {
  const known = new Set([
    'all',
    'list',
    'obstacle',
    'release',
    ...shards.flatMap((shard) => [shard, shard.replace(/-\d+$/, '')]),
  ])
  return [...pages].flatMap(([path, text]) => {
    const table = /^\| Job +\|.*?\n\n/ms.exec(text)?.[0] ?? ''
    return [
      ...[...text.matchAll(/\b[Tt]he (?:job|shard) `([\w-]+)`/g), ...table.matchAll(/^\| `([\w-]+)`/gm)].map(
        ([, name]) => name,
      ),
      ...[...text.matchAll(/`(?:bash )?\.ci\/run ([a-z][a-z\d -]*)`/g)].flatMap(([, names]) =>
        names.split(' '),
      ),
    ]
      .filter((name) => !known.has(name))
      .map((name) => `${path} refers to the job ${name}, which does not exist`)
  })
}
