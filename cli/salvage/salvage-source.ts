/** The files that `millrace salvage` reads, and what they hold. */
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { isFileManagerFile } from '../../src/base/file-manager-files.ts'
import { readBatchRecords, salvageBatches, type SalvageRange } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'

export interface SalvageSource extends SalvageRange {
  readonly paths: readonly string[]
}

/** A summary of the salvaged records. Offsets and times are null if there are no records. */
export interface SalvageSummary {
  recordCount: number
  firstOffset: number | null
  lastOffset: number | null
  oldestMs: number | null
  newestMs: number | null
  abortedCount: number
  openCount: number
  faultCount: number
  batchBytesMax: number
}

/** The maximum number of faults that are printed. Further faults are only counted. */
const FAULTS_SHOWN_MAX = 20
const JOURNAL_PART = /^0{20}-0{20}\.-1\.\d+\.\w+\.set-aside$|\.journal$/
const SET_ASIDE_OFFSETS = /^(\d{20})-(\d{20})\./

/** Resolves the given files and directories to files in offset order. A directory stands for its segments. @throws {CommandError} */
export async function findFiles(given: readonly string[]): Promise<string[]> {
  const found = new Set<string>()
  for (const path of given.map((each) => resolve(each))) {
    const stats = await stat(path).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      const message = `Cannot read ${path}: there is no such file or directory`
      throw new CommandError(EXIT.notFound, message, 'Run the command on the machine of that broker')
    })
    const names = stats.isDirectory()
      ? (await readdir(path)).filter((name) => name.endsWith('.log') && !isFileManagerFile(name))
      : null
    if (names?.length === 0)
      throw new CommandError(
        EXIT.notFound,
        `Cannot find a segment in ${path}: it holds no .log files`,
        'Name a path that `millrace salvage` lists',
      )
    for (const file of names?.map((name) => join(path, name)) ?? [path]) found.add(file)
  }
  const paths = [...found].sort()
  const refusal = (cause: string, advice: string): CommandError =>
    new CommandError(EXIT.usage, `Cannot salvage ${cause}`, advice)
  if (new Set(paths.map((path) => dirname(path))).size > 1)
    throw refusal('files of several directories together', 'Copy each partition to a topic of its own')
  let endOffset = 0
  for (const path of paths) {
    const name = basename(path)
    if (JOURNAL_PART.test(name))
      throw refusal(`${path}: it is a part of the journal`, 'Salvage the logs that it covers')
    const [, start = Infinity, end = 0] = SET_ASIDE_OFFSETS.exec(name) ?? []
    if (Number(start) < endOffset)
      throw refusal(
        `${path} with the files before it: their offsets overlap`,
        'Copy each to a topic of its own',
      )
    endOffset = Number(end)
  }
  return paths
}

/** Decodes every record, and prints where the files are damaged. */
export async function summarize({ err }: Context, source: SalvageSource): Promise<SalvageSummary> {
  const summary: SalvageSummary = {
    recordCount: 0,
    firstOffset: null,
    lastOffset: null,
    oldestMs: null,
    newestMs: null,
    abortedCount: 0,
    openCount: 0,
    faultCount: 0,
    batchBytesMax: 0,
  }
  for await (const item of salvageBatches(source.paths, source)) {
    if (item.kind === 'fault') {
      if (++summary.faultCount <= FAULTS_SHOWN_MAX)
        await err.note(`${item.path} is damaged at position ${item.position}: ${item.fault}`)
    } else if (item.kind !== 'batch') summary[`${item.kind}Count`] += item.recordCount
    else {
      summary.batchBytesMax = Math.max(summary.batchBytesMax, item.bytes.length)
      for (const { offset, timestamp } of await readBatchRecords(item.bytes)) {
        summary.recordCount++
        summary.firstOffset ??= offset
        summary.lastOffset = offset
        if (timestamp < 0) continue
        summary.oldestMs = Math.min(summary.oldestMs ?? Infinity, timestamp)
        summary.newestMs = Math.max(summary.newestMs ?? 0, timestamp)
      }
    }
  }
  return summary
}
