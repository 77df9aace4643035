/**
 * The real environment: this machine's clock, randomness, disk, network and standard error.
 */
import type { Env } from '../index.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { BusyFiles } from './busy-files.ts'
import { NodeClock } from './node-clock.ts'
import { NodeFileSystem } from './node-file-system.ts'
import { lineLogger, writeToStandardError, type LogFormat, type LogLevel } from './node-logger.ts'
import { describeMachine } from './node-machine.ts'
import { NodeNetwork } from './node-network.ts'
import { NodeProcessMonitor } from './node-process-monitor.ts'
import { NodeRandom } from './node-random.ts'
import { openObjectStore } from './object-store/open-object-store.ts'
import { readUrl } from './read-url.ts'

export interface NodeEnvOptions {
  /** The lowest level that is logged; `info` by default. */
  readonly logLevel?: LogLevel
  /** `text` by default. */
  readonly logFormat?: LogFormat
  /** Receives each log line, without the line ending. By default lines go to standard error, which leaves standard output to commands. */
  readonly logTo?: (line: string) => void
  /**
   * Whether the environment runs inside another program's process, such as a test's, which should end when
   * that program is done. Its timers, listeners and accepted connections then do not keep the process alive.
   * Code that waits for such work must keep the process alive itself (`src/node/keep-process-alive.ts`). Default false.
   */
  readonly isGuest?: boolean
}

export function nodeEnv(
  options: NodeEnvOptions = {},
): Env & { readonly openObjectStore: NonNullable<Env['openObjectStore']> } {
  const { isGuest = false } = options
  const clock = new NodeClock({ isGuest })
  // The test suites set this variable, which reaches the brokers that they start.
  if (process.env['OVERWRITE_RELEASED_BUFFERS'] === 'yes') BufferPool.of(clock).overwrites = true
  const write = options.logTo ?? writeToStandardError
  const logger = lineLogger(options.logLevel ?? 'info', write, options.logFormat)
  const files = new NodeFileSystem(new BusyFiles({ logger }))
  const random = new NodeRandom()
  return {
    clock,
    random,
    files,
    network: new NodeNetwork(clock, logger, isGuest),
    logger,
    readUrl,
    describeMachine,
    openObjectStore: (store) => openObjectStore({ clock, random }, store),
    monitor: new NodeProcessMonitor(files.syncDurations),
  }
}

export { loadNativeCrc32c, loadNativeZstd, nativeGzip } from './native.ts'
export type { Crc32c, NativeCodec } from './native.ts'
export type { LogFormat, LogLevel } from './node-logger.ts'
export { tuneBrokerHeap } from './broker-heap.ts'
