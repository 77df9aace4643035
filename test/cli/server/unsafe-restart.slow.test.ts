/** A broker that cannot record a disk failure for its next start is not restarted. */
import { mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { EXIT } from '../../../cli/exit-codes.ts'
import { NO_FAILURE } from '../../../src/log/fs/file-names.ts'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

/** Puts a directory that is not empty at `path`, so that it can be neither removed nor replaced. */
function block(path: string): void {
  rmSync(path, { force: true })
  try {
    mkdirSync(join(path, 'obstacle'), { recursive: true })
  } catch (error) {
    if (!statSync(path).isFile()) throw error
    block(path) // The broker has written the file again meanwhile.
  }
}

async function failDisk(processes: number, isMarkerBlocked: boolean) {
  const directory = temporaryDirectory('unsafe-restart')
  const flags = ['-p', '0', '-d', directory, '-o', 'json', '--processes', String(processes)]
  const server = new LineProcess(process.execPath, [
    MAIN,
    'start',
    ...flags,
    '-s',
    'log.flush.offset.checkpoint.interval.ms=100',
  ])
  onTestFinished(async () => void (await server.kill('SIGKILL')))
  const bootstrap = `127.0.0.1:${JSON.parse(await server.line()).listeners[0].port}`
  expect((await runCommand(['topic', 'create', 'a', '--partitions', '2', '-b', bootstrap])).code).toBe(0)
  if (isMarkerBlocked) block(join(directory, NO_FAILURE))
  block(join(directory, 'recovery-point-offset-checkpoint'))
  return server
}

it.each([
  [1, false, EXIT.failed],
  [1, true, EXIT.unsafeRestart],
  [2, true, EXIT.unsafeRestart],
])('with %i processes and a blocked marker %s, exits with %i', async (processes, isMarkerBlocked, code) => {
  const server = await failDisk(processes, isMarkerBlocked)
  if (processes > 1) {
    expect(await server.errLine((line) => /restart(ed|ing)/.test(line))).toContain('will not be restarted')
    await server.kill('SIGTERM')
  }
  expect((await server.exited).code).toBe(code)
})

it('is not restarted by the systemd unit', () => {
  const unit = readFileSync(join(REPOSITORY, 'deploy/systemd/millrace.service'), 'utf8')
  expect(/^RestartPreventExitStatus=(.*)/m.exec(unit)[1].split(' ')).toContain(String(EXIT.unsafeRestart))
})
