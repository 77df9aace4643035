/**
 * The outside world, as a set of ports. Nothing else in `src/` (but the adapters below this folder) may touch
 * clock, timers, randomness, disk, network or process; `test/architecture.test.ts` enforces it.
 */
import type { Clock } from './clock.ts'
import type { ReadConsoleFile } from './console-files.ts'
import type { Cryptography } from './crypto.ts'
import type { FileSystem } from './files.ts'
import type { SendHttp } from './http-client.ts'
import type { Logger } from './logger.ts'
import type { Machine } from './machine.ts'
import type { Network } from './network.ts'
import type { OpenObjectStore } from './object-store.ts'
import type { ProcessMonitor } from './process-monitor.ts'
import type { Random } from './random.ts'
import type { LoadKeystores } from './tls.ts'
import type { WorkerThread } from './worker.ts'

export interface Env {
  readonly clock: Clock
  readonly random: Random
  readonly files: FileSystem
  readonly network: Network
  readonly logger: Logger
  /** The cryptography adapter. If absent, Web Crypto is used. */
  readonly cryptography?: Cryptography | undefined
  /** Reads a small document, such as an OAuth provider's keys. */
  readonly readUrl?: ((url: string) => Promise<string>) | undefined
  /** A worker thread that validates large compressed batches for a broker. If absent, they are validated on the event loop. */
  readonly recordsWorker?: WorkerThread | undefined
  /** A worker thread that parses and compares schemas for a broker. If absent, that work runs on the event loop. */
  readonly schemaWorker?: WorkerThread | undefined
  /** Sends HTTP requests, as needed to reach an external schema registry. Absent on simulated machines. */
  readonly sendHttp?: SendHttp | undefined
  /** Loads TLS keystores and truststores. Absent in environments without TLS. */
  readonly loadKeystores?: LoadKeystores | undefined
  /** Measures the process, such as its heap and event loop delay. Absent on simulated machines. */
  readonly monitor?: ProcessMonitor | undefined
  /** Reads a file of the web console. Absent where a broker has no web console. */
  readonly readConsoleFile?: ReadConsoleFile | undefined
  /** Opens an object store, such as a bucket. Absent where there is no tiered storage. */
  readonly openObjectStore?: OpenObjectStore | undefined
  /** Names this machine. Absent where there is no tiered storage. */
  readonly describeMachine?: (() => Machine) | undefined
}

export type { Cancel, Clock } from './clock.ts'
export { FileError } from './files.ts'
export type { File, FileErrorCode, FileStat, FileSystem, OpenMode } from './files.ts'
export { silentLogger } from './logger.ts'
export type { LogFields, Logger } from './logger.ts'
export { NetworkError } from './network.ts'
export type {
  Connection,
  ConnectionBounds,
  ConnectOptions,
  HttpRequest,
  HttpResponse,
  ListenLimits,
  Listener,
  ListenOptions,
  Network,
  NetworkErrorCode,
  PortProtocol,
  RequestMemory,
  SocketLimits,
  Subprotocol,
  Transport,
} from './network.ts'
export type { Random } from './random.ts'
export { isTlsFailure } from './tls.ts'
export type { TlsOptions, TlsPeer } from './tls.ts'
