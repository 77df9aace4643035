/**
 * The environment a browser (or a worker in one) gives: its clock, Web Crypto and WebSocket. There are no files, and
 * connections can only be opened, not accepted.
 *
 * The few platform APIs that it uses are declared here structurally, so that the project needs no DOM type library and tests can
 * supply their own.
 */
import type { Env } from '../index.ts'
import { FileError, type File, type FileSystem } from '../files.ts'
import { silentLogger, type Logger } from '../logger.ts'
import { BrowserClock, type BrowserTimers } from './browser-clock.ts'
import { BrowserNetwork, type WebSocketConstructor } from './browser-network.ts'
import { BrowserRandom, type RandomSource } from './browser-random.ts'
import { sendHttp } from './send-http.ts'
import { WorkerdClock, type WebSocketPairConstructor } from './workerd-clock.ts'

/** Platform options of the browser client. */
export interface BrowserEnvOptions {
  /** Receives the client's log events. By default they are discarded. */
  readonly logger?: Logger | undefined
  /** The `WebSocket` constructor, for platforms and tests that have no global one. */
  readonly WebSocket?: WebSocketConstructor | undefined
}

interface Platform extends BrowserTimers {
  readonly crypto: RandomSource
  readonly WebSocket?: WebSocketConstructor
  readonly WebSocketPair?: WebSocketPairConstructor
  readonly navigator?: { readonly userAgent?: string }
}

/**
 * The timer functions, captured when the module loads so that a test's fake timers cannot stall a client. `Date` is not captured,
 * so it can be faked, as on Node.
 */
const TIMERS = captureTimers(globalThis as unknown as Platform)

function captureTimers(platform: BrowserTimers): BrowserTimers {
  return {
    setTimeout: platform.setTimeout.bind(platform),
    clearTimeout: platform.clearTimeout.bind(platform),
    performance: { now: platform.performance.now.bind(platform.performance) },
    // Refer to `MessageChannel` by its bare name, because under jsdom the CommonJS bundle supplies it that way.
    MessageChannel: (typeof MessageChannel === 'function' ? MessageChannel : undefined) as never,
    Date: { now: () => platform.Date.now() },
  }
}

export function browserEnv(options: BrowserEnvOptions = {}): Env {
  const platform = globalThis as unknown as Platform
  const { WebSocketPair } = platform
  const isWorkerd = WebSocketPair !== undefined && platform.navigator?.userAgent === 'Cloudflare-Workers'
  const clock = isWorkerd ? new WorkerdClock(TIMERS, WebSocketPair) : new BrowserClock(TIMERS)
  return {
    clock,
    random: new BrowserRandom(platform.crypto),
    files: noFiles,
    sendHttp,
    network: new BrowserNetwork(clock, options.WebSocket ?? platform.WebSocket ?? null),
    logger: options.logger ?? silentLogger,
  }
}

function refuse(path: string): Promise<never> {
  return Promise.reject(
    new FileError('FILE_NO_ACCESS', `Cannot access ${path}: a browser has no file system`, path),
  )
}

const noFiles: FileSystem = {
  unsyncedBytesMax: 0,
  open: (path): Promise<File> => refuse(path),
  stat: refuse,
  list: refuse,
  rename: refuse,
  remove: refuse,
  makeDirectory: refuse,
  syncDirectory: refuse,
  space: refuse,
  lock: refuse,
}
