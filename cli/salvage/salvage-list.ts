/** Lists the set-aside files and the stray and quarantined logs that the brokers report. */
import type { Client, LogDirDescription } from '../../src/index.ts'
import type { OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { EXIT } from '../exit-codes.ts'
import { describeError } from '../errors.ts'
import { outputFormat, printRows, type Column } from '../terminal/output.ts'

interface KeptRow {
  readonly brokerId: number
  readonly kind: string
  /** The topic. Null, like `partition`, if the file is a set-aside part of the write-ahead journal. */
  readonly topic: string | null
  readonly partition: number | null
  readonly startOffset: number
  readonly endOffset: number
  readonly bytes: number
  readonly timeMs: number | null
  /**
   * For a file of records that a broker moved out of a log: whether the replica holds those records again, or its log start
   * offset has passed them. Absent for a whole log that is unassigned or quarantined.
   */
  readonly isRestored?: boolean
  readonly path: string
}

const SET_ASIDE_TIME = /\.(\d+)\.\w+\.set-aside$/

const COLUMNS: readonly Column<KeptRow>[] = [
  { name: 'brokerId', title: 'BROKER', value: ({ brokerId }) => brokerId, unit: 'id' },
  { name: 'kind', title: 'KIND', value: ({ kind }) => kind },
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'startOffset', title: 'START', value: ({ startOffset }) => startOffset, unit: 'id' },
  { name: 'endOffset', title: 'END', value: ({ endOffset }) => endOffset, unit: 'id' },
  { name: 'sizeBytes', title: 'SIZE', value: ({ bytes }) => bytes, unit: 'bytes' },
  { name: 'timeMs', title: 'TIME', value: ({ timeMs }) => timeMs, unit: 'time' },
  { name: 'isRestored', title: 'RESTORED', value: ({ isRestored }) => isRestored ?? null },
  { name: 'path', title: 'PATH', value: ({ path }) => path },
]

/** Prints the list. If a broker cannot be queried, it still prints the others' data, but sets a failure exit code. */
export async function listKeptData(context: Context, client: Client, options: OutputOptions): Promise<void> {
  const admin = client.admin()
  const { brokers } = await admin.describeCluster()
  const listed = await Promise.all(
    brokers.map(async ({ id, isFenced }) => {
      const missing = async (cause: string): Promise<never[]> => {
        await context.err.note(`Cannot list the data of broker ${id}: ${cause}`)
        context.exitCode = EXIT.failed
        return []
      }
      if (isFenced) return missing('it is down')
      return admin.describeLogDirs([id]).catch((error: unknown) => missing(describeError(error).message))
    }),
  )
  const format = outputFormat(options.output, context.out)
  await printRows(context.out, format, COLUMNS, listed.flat().flatMap(rowsOf), 'Nothing is set aside')
}

function rowsOf({ brokerId, keptLogs = [], setAside = [] }: LogDirDescription): KeptRow[] {
  const files = setAside.map(({ cause, ...file }) => {
    const time = SET_ASIDE_TIME.exec(file.path)?.[1]
    return { ...file, kind: cause, timeMs: time === undefined ? null : Number(time) }
  })
  return [...keptLogs, ...files].map((each) => ({ brokerId, ...each }))
}
