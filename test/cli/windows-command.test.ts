/** How `millrace lock` finds, starts and stops a command on Windows. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { killTree, windowsCommand } from '../../cli/keys/windows-command.ts'
import { IS_POSIX, IS_WINE } from '../support/systems.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

describe('windowsCommand()', () => {
  const files = ['C:\\a b\\npm', 'C:\\a b\\npm.cmd', 'C:\\a b\\node.exe', 'C:\\later\\node.cmd']
  const env = { Path: 'C:\\missing;;"C:\\a b";C:\\later', SYSTEMROOT: 'D:\\Win' }
  const invoke = (program: string, ...args: string[]) =>
    windowsCommand({ program, args, env }, (path) => files.includes(path))

  it.each(['npm', 'npm.cmd', 'C:/a b/npm'])('runs %s through cmd.exe', (name) => {
    const { program, env } = invoke(name, 'test', '', 'a&b', 'say "%x%"', 'a b\\', 'a\\\\"b')
    expect(program).toBe('D:\\Win\\System32\\cmd.exe')
    expect(env.MILLRACE_LOCK_COMMAND).toBe(
      String.raw`"C:\a b\npm.cmd" test "" "a&b" "say ""%x%""" "a b\\" "a\\\\""b"`,
    )
  })

  it.each(['node', 'unknown'])('leaves %s to Node', (program) => {
    expect(invoke(program, 'a\nb')).toEqual({ program, args: ['a\nb'], env })
  })

  it('rejects an argument that cmd.exe would truncate', () => {
    expect(() => invoke('npm', 'a\nb')).toThrow('line breaks')
    expect(() => invoke('npm', 'a'.repeat(9000))).toThrow('8191 characters')
  })
})

describe.skipIf(IS_POSIX)('a batch file that forwards its arguments, as npm.cmd does', () => {
  function prepare(script: string, args: string[]) {
    const directory = temporaryDirectory('batch (1)')
    writeFileSync(`${directory}/tool.js`, script)
    writeFileSync(`${directory}/tool.cmd`, `@"${process.execPath}" "%~dp0tool.js" %*\r\n`)
    return windowsCommand({ program: `${directory}/tool`, args, env: process.env })
  }

  function echo(words: string[]) {
    const script = 'console.log(JSON.stringify(process.argv.slice(2))); process.exitCode = 7'
    const { program, args, ...options } = prepare(script, words)
    const { stdout, status } = spawnSync(program, args, { ...options, encoding: 'utf8' })
    return [stdout.trim(), status]
  }

  it.each([
    ['plain', '', 'two words', 'Zoë', '--flag=a,b;c'],
    ['a&echo b', 'a|b', '<a>', '(a)', '^', 'a^b', '!PATH!', '*'],
    ['"', 'a"&echo b', '{"a": "b c"}', 'a\\', 'a b\\', 'a\\\\"b'],
  ])('gets %j and the rest unchanged, and returns its exit code', (...words) => {
    expect(echo(words)).toEqual([JSON.stringify(words), 7])
  })

  // Wine's cmd.exe expands variables twice, and drops a single percent sign even from a quoted argument.
  it.skipIf(IS_WINE)('gets percent signs unchanged', () => {
    const words = ['%PATH%', '100%', '%1']
    expect(echo(words)).toEqual([JSON.stringify(words), 7])
  })

  // Wine's taskkill has no /t.
  it.skipIf(IS_WINE)('ends together with its program', async () => {
    const { program, args, ...options } = prepare("console.log('ready'); setInterval(() => {}, 1000)", [])
    const child = spawn(program, args, options)
    await once(child.stdout, 'data')
    // The pipe closes only when the program has ended too.
    await Promise.all([once(child, 'close'), killTree(child, process.env)])
    expect(child.exitCode).not.toBe(0)
  })
})
