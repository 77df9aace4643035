/** Redis with its append-only file, for BullMQ. */
import { join } from 'node:path'
import type { WorkloadContext } from '../workload.ts'
import { findCommand, ServerProcess } from './server-process.ts'

export function startRedis(
  context: Pick<WorkloadContext, 'durability' | 'onClose'>,
  directory: string,
  port: number,
): ServerProcess {
  const options = {
    '--port': String(port),
    '--bind': '127.0.0.1',
    '--dir': directory,
    '--appendonly': 'yes',
    '--appendfsync': context.durability === 'disk' ? 'always' : 'everysec',
    '--save': '',
  }
  const commandLine = Object.entries(options).flat()
  const logPath = join(directory, 'log')
  return new ServerProcess(context, { command: findCommand('redis-server')!, commandLine, logPath })
}
