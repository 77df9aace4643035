/** A broker that cannot record a disk failure for its next start does not exit by itself, so nothing restarts it. */
import { mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { EXIT } from '../../../cli/exit-codes.ts'
import { NO_FAILURE } from '../../../src/log/fs/file-names.ts'
import { MAIN } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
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
  const [probePort] = await reservePorts(1)
  const flags = ['-p', '0', '-d', directory, '-o', 'json', '--processes', String(processes)]
  const server = new LineProcess(process.execPath, [
    MAIN,
    'start',
    ...flags,
    `--probe-port=${probePort}`,
    '-s',
    'log.flush.offset.checkpoint.interval.ms=100',
  ])
  onTestFinished(async () => void (await server.kill('SIGKILL')))
  const bootstrap = `127.0.0.1:${JSON.parse(await server.line()).listeners[0].port}`
  expect((await runCommand(['topic', 'create', 'a', '--partitions', '2', '-b', bootstrap])).code).toBe(0)
  if (isMarkerBlocked) block(join(directory, NO_FAILURE))
  block(join(directory, 'recovery-point-offset-checkpoint'))
  const probe = async (path) => (await fetch(`http://127.0.0.1:${probePort}${path}`)).status
  return { server, directory, probe }
}

const WAITING = 'Cannot record a disk failure'

it('exits with 1 if the failure is recorded', async () => {
  const { server } = await failDisk(1, false)
  expect((await server.exited).code).toBe(EXIT.failed)
})

it.each([1, 2])('with %i processes, stays alive and unready until it is stopped', async (processes) => {
  const { server, probe } = await failDisk(processes, true)
  await server.errLine((line) => line.includes(WAITING))
  expect([await probe('/healthz'), await probe('/readyz')]).toEqual([200, 503])
  await server.kill('SIGTERM')
  expect((await server.exited).code).toBe(EXIT.unsafeRestart)
})

it('exits for a restart once it can record the failure', async () => {
  const { server, directory } = await failDisk(1, true)
  await server.errLine((line) => line.includes(WAITING))
  const marker = join(directory, NO_FAILURE)
  rmSync(marker, { recursive: true })
  expect((await server.exited).code).toBe(EXIT.failed)
})

it('is not restarted by the systemd unit', () => {
  const unit = readFileSync(join(REPOSITORY, 'deploy/systemd/millrace.service'), 'utf8')
  expect(/^RestartPreventExitStatus=(.*)/m.exec(unit)[1].split(' ')).toContain(String(EXIT.unsafeRestart))
})
