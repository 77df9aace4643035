/** Every command that a user is shown can be pasted into an interactive bash or zsh, and needs no GNU tool. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { COMPLETE_COMMAND } from '../cli/commands.ts'
import type { Context } from '../cli/context.ts'
import { createProgram } from '../cli/program.ts'
import { descendantsOf } from './support/command-line.ts'
import { findInlineCode, findSamples } from './support/markdown.ts'
import { REPOSITORY } from './support/repository.ts'
import { findShellProblems, isSameInCmd } from './support/shell-portability.ts'

const COMMAND = /^(\w+=\S+ )*(millrace|npm|npx|node|bash|curl|docker|helm|kubectl|echo|for) /

const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8')

function filesIn(folder: string, name: RegExp): string[] {
  return readdirSync(join(REPOSITORY, folder), { recursive: true, encoding: 'utf8' })
    .map((path) => `${folder}/${path.replaceAll('\\', '/')}`)
    .filter((path) => name.test(path))
}

function commandsOfPage(path: string): string[] {
  const text = read(path)
  const blocks = findSamples(text).filter(({ language }) => /^(sh|bash|zsh|shell|console)$/.test(language))
  const spans = findInlineCode(text).filter((span) => COMMAND.test(span.text))
  return [...blocks, ...spans].map((sample) => sample.text)
}

/** The commands among the indented lines of a text, which may be comments. */
function indentedCommands(text: string): string[] {
  return (text.match(/(?<=^(\/\/)? {2,})\S.*/gm) ?? []).filter((line) => COMMAND.test(line))
}

function expectPortable(commands: readonly string[], countMin: number): void {
  expect(commands.length).toBeGreaterThanOrEqual(countMin)
  expect(commands.flatMap((text) => findShellProblems(text).map((why) => `${why}: ${text}`))).toEqual([])
}

describe('bash and zsh accept the commands', () => {
  it('of the documents', () => {
    const pages = filesIn('docs', /^docs\/(?!api\/).*\.md$/)
    const others = ['README.md', 'CONTRIBUTING.md', 'SECURITY.md', 'scripts/client-readme.md']
    expectPortable([...pages, ...others].flatMap(commandsOfPage), 300)
  })

  it('at the top of the examples', () => {
    const headers = filesIn('examples', /\.(m?js|ts)$/).map((path) => /^(\/\/.*\n)*/.exec(read(path))![0])
    expectPortable(headers.flatMap(indentedCommands), 20)
  })

  it("in the chart's notes", () => {
    const notes = read('deploy/helm/millrace/templates/NOTES.txt').replace(/\{\{.*?\}\}/g, 'value')
    expectPortable(indentedCommands(notes), 3)
  })

  it('in the help, where no explanation shares their line', async () => {
    const program = await createProgram({ environment: {} } as Context, [COMPLETE_COMMAND])
    let help = ''
    for (const command of new Set([program, ...descendantsOf(program)]))
      command
        .configureOutput({ writeOut: (text) => (help += text), getOutHelpWidth: () => 1000 })
        .outputHelp()
    const commands = indentedCommands(help)
    expectPortable(commands, 7)
    expect(commands.filter((line) => line.includes('  '))).toEqual([])
  })
})

it("cmd.exe reads the README's commands as a POSIX shell does", () => {
  const lines = commandsOfPage('README.md').flatMap((text) => text.split('\n'))
  expect(lines).toContain('npm install && npm start')
  expect(lines.filter((line) => !isSameInCmd(line))).toEqual([])
})

describe('the check', () => {
  it.each([
    'npm test # the tests',
    '# A comment.\nnpm test',
    'curl localhost:9092/topics/inbox?key=7',
    'millrace mirror run main --topic orders*',
    'millrace topic list -b [::1]:9092',
    'node worker.mjs [HOST:PORT]',
    'millrace topic create <name>',
    'millrace produce events -k =x',
    'echo "done!now"',
    'docker run "$IMAGE:latest"',
    'systemctl start millrace &&\n  timeout 600 sh -c true',
    "sh -c 'sed -i s/a/b/ file'",
    'cp --archive a b',
  ])('rejects %j', (script) => {
    expect(findShellProblems(script)).toHaveLength(1)
  })

  it.each([
    `curl 'localhost/a?b' -d '{"a":["# b!c"]}' -H "Accept: */*"`,
    'millrace tail --since 1h --timeout 5s; echo $?',
    'cat > file <<EOF\nlist: [a] # comment\nEOF',
  ])('accepts %j', (script) => {
    expect(findShellProblems(script)).toEqual([])
  })

  it.each(["npx millrace produce 'a'", 'A=1 npm start', 'npm install; npm test', 'cat README.md'])(
    'knows that cmd.exe reads %j differently',
    (line) => {
      expect(isSameInCmd(line)).toBe(false)
    },
  )
})
