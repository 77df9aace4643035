/** Starts a broker in this process, on the real clock, disk and network. `millrace start` and the tests of other projects call it. */
import { Broker } from '../server/broker.ts'
import { BrokerError } from '../broker/broker-error.ts'
import { loadBrokerConfig, type ConfigSources } from '../broker/config/broker-config.ts'
import { checkNotKafkaDirectory } from '../broker/config/cluster-config.ts'
import { checkStartRefusals, SECURE_START_FILE } from '../broker/config/start-refusals.ts'
import type { Env } from '../env/index.ts'
import { MemoryFileSystem } from '../env/memory/memory-file-system.ts'
import { absolutePath } from '../env/node/absolute-path.ts'
import { readConsoleFile } from '../env/node/console-files.ts'
import { nodeEnv, tuneBrokerHeap, type LogFormat, type LogLevel } from '../env/node/index.ts'
import { findOutdatedNode } from '../env/node/node-worker.ts'
import { loadKeystores } from '../env/node/tls/keystores.ts'
import { checkOptions } from '../client/check-options.ts'
import { ClientError } from '../client/client-error.ts'
import { brokerClass } from './broker-class.ts'
import { inProcessNetwork, joinNetworks } from './in-process.ts'
import { useNativeCrc32c } from './native.ts'
import { recordsWorker, schemaWorker } from './start-workers.ts'

export interface StartBrokerOptions extends ConfigSources {
  /** Keep everything in memory: no file is read or written, and all data is lost when the broker stops. */
  readonly ephemeral?: boolean | undefined
  /** The in-memory file system to use. Reuse it to restart a broker with its data. Default: a new one. */
  readonly files?: MemoryFileSystem | undefined
  /** Returns the URL of another node, or null to use the configured address. */
  readonly addressOf?: ((nodeId: number) => string | null) | undefined
  /** The process runs only this broker, so V8's heap may be tuned for it. Default false. */
  readonly ownsProcess?: boolean | undefined
  /** Aborts a start that is waiting for the rest of the cluster. */
  readonly signal?: AbortSignal | undefined
  /** Initial log level. Default `info`. */
  readonly logLevel?: LogLevel | 'silent' | undefined
  /** `json` writes one JSON object per line. Default `text`. */
  readonly logFormat?: LogFormat | undefined
  /** Receives each log line without its line break. Default: standard error. */
  readonly logTo?: ((line: string) => void) | undefined
  /** As in `BrokerOptions`. @internal */
  readonly onUnrecordedFailure?: ((markerPath: string) => void) | undefined
}

const OPTIONS: Readonly<Record<keyof StartBrokerOptions, true>> = {
  flags: true,
  environment: true,
  file: true,
  kafkaEnvironment: true,
  hostName: true,
  literalLogDir: true,
  localFiles: true,
  isStarting: true,
  warnsOfStart: true,
  refusesKafkaDirectory: true,
  checksRefusals: true,
  ephemeral: true,
  files: true,
  addressOf: true,
  ownsProcess: true,
  signal: true,
  logLevel: true,
  logFormat: true,
  logTo: true,
  onUnrecordedFailure: true,
}

brokerClass.loaded = Broker
useNativeCrc32c()

const LOG_FORMATS: readonly LogFormat[] = ['text', 'json']

/** The data directory of an ephemeral broker, in its in-memory file system. */
const EPHEMERAL_DIRECTORY = '/millrace'

/** The implementation of the public `startBroker`, which is in lazy-broker.ts. */
export async function startBroker(options: StartBrokerOptions = {}): Promise<Broker> {
  checkOptions('the options of startBroker', options, OPTIONS)
  if (options.ownsProcess === true) tuneBrokerHeap()
  return startBrokerOn({ ...options, refusesOpenStart: true }, false, (env) => env)
}

/**
 * Like `startBroker`, but with an adapted environment, for test brokers.
 *
 * @param isGuest - If true, the broker does not keep the process alive.
 * @param adapt - Receives the machine's environment, and returns the one that the broker uses.
 */
export async function startBrokerOn(
  options: StartBrokerOptions & { readonly refusesOpenStart?: boolean },
  isGuest: boolean,
  adapt: (env: Env) => Env,
): Promise<Broker> {
  // npm only warns about `engines`. Such a broker would check schemas on its main thread, where nothing bounds one.
  const outdated = findOutdatedNode()
  if (outdated !== null)
    throw new BrokerError(
      'BROKER_RUNTIME_TOO_OLD',
      `Cannot start the broker: Node ${outdated} is too old. Install Node 26.1 or later`,
    )
  let config = loadBrokerConfig(options)
  const { logLevel = 'info', logFormat = 'text', logTo, ephemeral = false } = options
  if (!LOG_FORMATS.includes(logFormat))
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      'Cannot start the broker: logFormat must be "text" or "json"',
    )
  if (ephemeral && config.isRemoteStorageEnabled && config.remoteUrl === '')
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      'Cannot use tiered storage: an ephemeral broker has no data directory for the bucket. Set remote.log.storage.url, such as to a temporary file:///directory',
    )
  const machine = nodeEnv({
    isGuest,
    logLevel,
    logFormat,
    ...(logTo === undefined ? {} : { logTo }),
  })
  const memoryFiles = options.files ?? new MemoryFileSystem(machine)
  const env = {
    ...machine,
    recordsWorker: recordsWorker(),
    schemaWorker: schemaWorker(),
    loadKeystores,
    readConsoleFile,
    files: ephemeral ? memoryFiles : machine.files,
    network: joinNetworks(inProcessNetwork(machine.clock), machine.network),
  }
  if (!ephemeral && config.literalDataDirectory !== null) {
    // If a directory exists under the exact text of `log.dir`, with its quotes, escapes or `~` unresolved, use it, because
    // earlier releases stored their data there. Errors are ignored, because that text may be an invalid path on this system.
    const existing = await env.files.stat(absolutePath(config.literalDataDirectory)).catch(() => null)
    if (existing !== null) config = loadBrokerConfig({ ...options, literalLogDir: true })
  }
  for (const warning of config.warnings) env.logger.warn(warning, { event: 'config.warning' })
  const directory = ephemeral ? EPHEMERAL_DIRECTORY : absolutePath(config.dataDirectory)
  await checkNotKafkaDirectory(env.files, directory)
  const { addressOf, signal, refusesOpenStart, onUnrecordedFailure } = options
  if (refusesOpenStart === true) {
    // Opening the logs reports a directory that cannot be read.
    const secrets = await env.files.stat(`${directory}/${SECURE_START_FILE}`).catch(() => null)
    checkStartRefusals(config, secrets !== null)
  }
  const broker = await Broker.start(adapt(env), {
    config,
    directory,
    memoryFiles,
    refusesOpenStart,
    onUnrecordedFailure,
    ...(addressOf === undefined ? {} : { addressOf }),
    ...(signal === undefined ? {} : { signal }),
  })
  void broker.stopped.then(machine.monitor?.watchEventLoop())
  return broker
}
