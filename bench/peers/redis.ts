/** Redis for BullMQ. It has an append-only file, unless the durability is `memory`. */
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
    '--appendonly': context.durability === 'memory' ? 'no' : 'yes',
    '--appendfsync': context.durability === 'disk' ? 'always' : 'everysec',
    '--save': '',
  }
  const commandLine = Object.entries(options).flat()
  const logPath = join(directory, 'log')
  return new ServerProcess(context, { command: findCommand('redis-server')!, commandLine, logPath })
}
