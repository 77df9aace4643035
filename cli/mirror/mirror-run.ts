/** `millrace mirror run`: one instance of a mirror. It runs until it is stopped, and prints findings as they come and go. */
import { randomUUID } from 'node:crypto'
import { hostname } from 'node:os'
import type { Command } from 'commander'
import type { MirrorFinding, MirrorStatus } from '../../src/health/mirror-status.ts'
import { MirrorError } from '../../src/mirror/findings.ts'
import { parsePort, parseRate, parseReplicationFactor } from '../arguments.ts'
import type { Context } from '../context.ts'
import { counted } from '../terminal/format.ts'
import { printable, type Terminal } from '../terminal/terminal.ts'
import {
  addSourceOptions,
  filterOf,
  topicsCommand,
  withSide,
  withTarget,
  type MirrorFlags,
} from './connections.ts'
import { printFindings } from './report.ts'
import { addStateOptions, copiersOf, copiesPositions, type StateFlags } from './state-flags.ts'
import { findRotated, readSource } from './source-connection.ts'
import type { Sides } from '../../src/mirror/side.ts'

/** The codes of findings that make the mirror reread the source's credentials. */
const LOGIN_CODES = ['source-denied', 'source-failed', 'source-unreachable']

interface RunFlags extends MirrorFlags, StateFlags {
  readonly rate?: number
  readonly consistent?: boolean
  readonly replicationFactor?: number
  readonly metricsHost: string
  readonly metricsPort?: number
}

export function runCommand(context: Context): Command {
  const description =
    'Copy the source until stopped. Of several instances with one name, one is active and the others stand by.'
  return addStateOptions(addSourceOptions(topicsCommand('run', description)))
    .option(
      '--rate <rate>',
      'read at most this much per second, such as 50MiB (default: no limit)',
      parseRate,
    )
    .option('--consistent', 'let all topics wait for cuts (default: those with transactions)')
    .option('--no-consistent', 'let none wait, although a failover can then split transactions')
    .option(
      '--replication-factor <count>',
      'of new topics (default: the target’s, or the source’s if that is 1)',
      parseReplicationFactor,
    )
    .option('--metrics-port <port>', 'serve /metrics and /healthz', parsePort)
    .option('--metrics-host <host>', 'the address of that port', '127.0.0.1')
    .action((name: string, flags: RunFlags) => run(context, name, flags))
}

async function run(context: Context, name: string, flags: RunFlags): Promise<void> {
  const { metricsHost: host, metricsPort: port, consistent: isConsistent, replicationFactor } = flags
  const [{ runMirror }, { survey }] = await Promise.all([
    import('../../src/mirror/run-mirror.ts'),
    import('../../src/mirror/survey.ts'),
  ])
  const log = new StatusLog(context.err)
  const server =
    port === undefined
      ? null
      : await (await import('./mirror-metrics.ts')).serveMetrics({ host, port }, () => log.status)
  try {
    let connection = await readSource(context, flags, true)
    /** Runs the mirror until it is stopped, or until a connection to the source fails and the source's credentials have changed. */
    const follow = async (sides: Sides): Promise<void> => {
      const rotation = new AbortController()
      let isReading = false
      const reread = async (): Promise<void> => {
        isReading = true
        const rotated = await findRotated(context, flags, connection)
        if (rotated === null) {
          isReading = false
          return
        }
        connection = rotated
        rotation.abort()
        await context.err.note('The source’s credentials have changed; connecting again')
      }
      // Fail at startup if the source cluster is the target cluster itself, because retrying cannot fix that. Other mirror
      // errors, such as an outage of the source, are retried.
      await survey(sides).catch((error: unknown) => {
        if (!(error instanceof MirrorError) || error.findings[0]?.code === 'loop') throw error
      })
      await context.err.note(`Mirror ${name} is standing by`)
      await runMirror(
        { ...sides, signal: AbortSignal.any([sides.signal, rotation.signal]) },
        {
          instance: `${hostname()}/${process.pid}/${randomUUID().slice(0, 8)}`,
          filter: filterOf(flags),
          isConsistent,
          replicationFactor,
          bytesPerSecond: flags.rate ?? Infinity,
          copiesPositions: copiesPositions(flags),
          stateCopiers: () => copiersOf(context, flags),
          onStatus: (status) => {
            log.update(status)
            if (!isReading && status?.findings.some(({ code }) => LOGIN_CODES.includes(code)) === true)
              void reread()
          },
        },
      )
    }
    await withTarget(context, name, flags, async (sides) => {
      while (!sides.signal.aborted)
        await withSide(context, flags, connection, (source) => follow({ ...sides, source }))
    })
  } finally {
    await server?.close()
  }
}

/** Prints what has changed from one status to the next. */
class StatusLog {
  status: MirrorStatus | null = null
  readonly #err: Terminal

  constructor(err: Terminal) {
    this.#err = err
  }

  update(status: MirrorStatus | null): void {
    const before = this.status
    this.status = status
    if (status === null) {
      if (before !== null) void this.#err.note(`Mirror ${before.name} is no longer active`)
      return
    }
    const { name, partitions, findings } = status
    if (partitions.length !== before?.partitions.length)
      void this.#err.note(`Mirror ${name} is active, with ${counted(partitions.length, 'partition')}`)
    const keyOf = ({ code, subject }: MirrorFinding): string => `${subject} [${code}]`
    const [known, current] = [new Set(before?.findings.map(keyOf)), new Set(findings.map(keyOf))]
    void printFindings(
      this.#err,
      findings.filter((each) => !known.has(keyOf(each))),
    )
    const resolved = [...known].filter((key) => !current.has(key))
    if (resolved.length > 0)
      void this.#err.note(
        `Resolved: ${printable(resolved.slice(0, 10).join(', '))}${resolved.length > 10 ? ', …' : ''}`,
      )
  }
}
