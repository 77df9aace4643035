/** PostgreSQL with its default settings, which sync each commit, for BullMQ. It listens on loopback only. */
import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { WorkloadContext } from '../workload.ts'
import { awaitServing } from './await-serving.ts'
import { ServerGroup, ServerProcess } from './server-process.ts'

const VERSIONS = '/usr/lib/postgresql'
const COMMAND_MS_MAX = 60_000

/** The folder of the programs of Debian's newest PostgreSQL, or null if none is installed. */
export function findPostgres(): string | null {
  const folders = (existsSync(VERSIONS) ? readdirSync(VERSIONS) : []).map((name) =>
    join(VERSIONS, name, 'bin'),
  )
  return folders.findLast((folder) => existsSync(join(folder, 'postgres'))) ?? null
}

/** Starts a new database in the empty `directory`. Its user is `postgres`, without a password. */
export async function startPostgres(
  context: WorkloadContext,
  directory: string,
  port: number,
): Promise<void> {
  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid?.() === 0
  const asOwner = isRoot ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups'] : []
  const commandOf = (name: string, flags: readonly string[]): [string, string[]] => {
    const [command, ...commandLine] = [...asOwner, join(findPostgres()!, name), ...flags]
    return [command!, commandLine]
  }
  const run = (name: string, ...flags: string[]): void =>
    void execFileSync(...commandOf(name, flags), { cwd: '/', stdio: 'pipe', timeout: COMMAND_MS_MAX })
  if (isRoot) {
    chmodSync(context.directory, 0o755)
    execFileSync('chown', ['postgres:', directory])
  }
  const data = join(directory, 'data')
  run('initdb', '-D', data, '--username=postgres', '--auth=trust', '--locale=C', '--encoding=UTF8')
  const [command, commandLine] = commandOf('postgres', [
    '-D',
    data,
    '-h',
    '127.0.0.1',
    '-p',
    `${port}`,
    '-k',
    '',
  ])
  const server = new ServerProcess(context, { command, commandLine, logPath: join(directory, 'log') })
  // SIGTERM would wait for the clients to disconnect.
  context.onClose(() => server.stop('SIGINT'))
  await awaitServing(new ServerGroup([server]), async () =>
    run('pg_isready', '-h', '127.0.0.1', '-p', `${port}`),
  )
}
