/**
 * The node IDs and data directories of `start --processes`. The first process keeps the configured ID and directory, so a single broker
 * becomes the first of several without a migration.
 *
 *   process 1: node.id            log.dir
 *   process 2: node.id + 10000    log.dir/process2
 *   process 3: node.id + 20000    log.dir/process3
 */
import { readdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { BrokerConfig } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { NODE_ID_STRIDE } from '../../src/base/safe-replication.ts'

/** Matches a process's directory. Its name has no dash, so the first process does not mistake it for a partition directory. */
const PROCESS_DIRECTORY = /^process([1-9]\d*)$/
const PARTITION_DIRECTORY = /^(?!__cluster_metadata-).+-\d+$/

/** @param number - The process's number, starting at 1. */
export function processNodeId({ nodeId }: BrokerConfig, number: number): number {
  return nodeId + (number - 1) * NODE_ID_STRIDE
}

export function processDirectory(dataDirectory: string, number: number): string {
  return number === 1 ? resolve(dataDirectory) : resolve(dataDirectory, `process${number}`)
}

/** The numbers of the processes after the first that have a directory, in descending order. */
export async function listProcesses(dataDirectory: string): Promise<number[]> {
  // Ignore an unreadable directory here. The broker reports it when it starts.
  const names = await readdir(dataDirectory).catch(() => [])
  const numbers = names.map((name) => Number(PROCESS_DIRECTORY.exec(name)?.[1]))
  return numbers.filter((number) => number > 1).sort((a, b) => b - a)
}

export async function countPartitions(directory: string): Promise<number> {
  const entries = await readdir(directory, { withFileTypes: true })
  return entries.filter((entry) => !entry.isFile() && PARTITION_DIRECTORY.test(entry.name)).length
}

/** @throws {CommandError} If a process beyond `count` holds partitions, which would go offline. */
export async function checkNoProcessOmitted(config: BrokerConfig, count: number): Promise<void> {
  for (const number of await listProcesses(config.dataDirectory)) {
    if (number <= count) return
    const directory = join(config.dataDirectory, `process${number}`)
    const partitionCount = await countPartitions(directory)
    if (partitionCount === 0) continue
    throw new CommandError(
      EXIT.usage,
      `Cannot start ${count === 1 ? '1 process' : `${count} processes`}: process ${number} holds ${counted(partitionCount, 'partition')} in ${resolve(directory)}`,
      `Start with --processes ${number}. To run fewer, first run \`millrace broker decommission ${processNodeId(config, number)}\``,
    )
  }
}
