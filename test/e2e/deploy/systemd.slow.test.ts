/** The systemd unit, as far as it can be checked without running systemd. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { DEPLOY, tool } from './support.ts'

skipUnless(tool('systemd-analyze'))('the systemd unit', () => {
  it('passes systemd-analyze verify', async () => {
    const { code, err } = await run('systemd-analyze', ['verify', join(DEPLOY, 'systemd/millrace.service')])
    // An unknown key is only a warning, and other units of the machine may have warnings of their own.
    expect(err).not.toContain('millrace.service')
    expect(code, err).toBe(0)
  })
})

it.each([
  [undefined, 'Stopped cleanly: /'],
  ['2', 'Stopped cleanly: 2 processes'],
])(
  'runs the command of the unit with PROCESSES=%s, and stops it as KillMode=mixed does',
  async (count, last) => {
    const unit = readFileSync(join(DEPLOY, 'systemd/millrace.service'), 'utf8')
    const cwd = temporaryDirectory('systemd')
    writeFileSync(join(cwd, 'broker.properties'), 'listeners=any://127.0.0.1:0\n')
    const commandLine = /^ExecStart=\S+ millrace (.*)$/m
      .exec(unit)![1]
      .replace('/etc/millrace', cwd)
      .replace('${PROCESSES}', count ?? /^Environment=PROCESSES=(.*)$/m.exec(unit)![1])
    const service = new LineProcess(process.execPath, [MAIN, ...commandLine.split(' ')], { cwd })
    onTestFinished(async () => void (await service.kill('SIGKILL')))
    await service.line((line) => line.includes('Ctrl-C'))

    expect(unit).toMatch(/^KillMode=mixed$/m)
    expect((await service.kill('SIGTERM')).code).toBe(0)
    expect(service.errLines.at(-1)).toContain(last)
    expect(service.outLines.filter((line) => /Process \d +node \d+, port \d+, pid/.test(line))).toHaveLength(
      Number(count ?? 0),
    )
  },
)
