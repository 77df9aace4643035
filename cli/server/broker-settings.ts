/**
 * Reads a broker's settings for `start` and `config explain`. Both share this code, so `config explain` shows exactly what
 * `start` would use.
 */
import { existsSync, createReadStream } from 'node:fs'
import { hostname } from 'node:os'
import { Option, type Command } from 'commander'
import type { BrokerConfig, ConfigSources } from '../../src/index.ts'
import { parsePort, parseSetting } from '../arguments.ts'
import { decodeText } from '../../src/base/decode-text.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { readAtMost } from '../read-at-most.ts'
import { formatListeners, loopbackSettings } from './listener-flags.ts'
import { localFiles } from './local-files.ts'

export interface BrokerOptions {
  readonly port?: number
  readonly host?: string
  readonly dataDir?: string
  readonly config?: string
  readonly kafkaEnv?: boolean
  readonly httpGateway?: boolean
  readonly set?: ReadonlyMap<string, string>
}

type Flags = Map<string, { readonly value: string; readonly flag: string }>

/** The size limit of a settings file in bytes, about a thousand times the size of a real one. */
const CONFIG_FILE_BYTES_MAX = 1_048_576

/** Adds the options of `BrokerOptions`. */
export function addBrokerOptions(command: Command): Command {
  return command
    .addOption(
      new Option('-p, --port <number>', 'port to listen on; 0 picks a free port').argParser(parsePort),
    )
    .option(
      '--host <name>',
      'address to listen on; beyond loopback, it needs --secure or a security protocol',
    )
    .option('-d, --data-dir <path>', 'data directory; created if missing')
    .addOption(
      new Option('-c, --config <file>', "Java properties file, such as Kafka's server.properties").env(
        'MILLRACE_CONFIG',
      ),
    )
    .option('--http-gateway', 'accept records by HTTP POST, and serve topics as server-sent events')
    .option('--kafka-env', "apply KAFKA_* environment variables, as Kafka's container images do")
    .addOption(
      new Option(
        '-s, --set <key=value>',
        'broker setting (repeatable); accepts sizes such as 10GiB and durations such as 7d',
      ).argParser(parseSetting),
    )
}

/**
 * Collects the config sources: flags, the environment and the settings file.
 *
 * @throws {CommandError} For a settings file that cannot be read. @throws {ConfigError} From the settings themselves.
 */
export async function brokerSources(
  options: BrokerOptions,
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ConfigSources> {
  const flags: Flags = new Map()
  for (const [key, value] of options.set ?? []) flags.set(key, { value, flag: `--set ${key}` })
  if (options.httpGateway === true)
    flags.set('http.gateway.enable', { value: 'true', flag: '--http-gateway' })
  if (options.dataDir !== undefined) {
    flags.delete('log.dirs')
    flags.set('log.dir', { value: options.dataDir, flag: '--data-dir' })
  }
  const given = Object.entries(environment).filter(
    (entry): entry is [string, string] => entry[1] !== undefined,
  )
  const file = options.config === undefined ? {} : { file: await readSettingsFile(options.config) }
  const sources = {
    flags,
    environment: new Map(given),
    kafkaEnvironment: options.kafkaEnv === true,
    hostName: hostname(),
    localFiles,
    ...file,
  }
  const { loadBrokerConfig } = await import('../../src/index.ts')
  const config = loadBrokerConfig(sources)
  setListeners(flags, options, config)
  const { literalDataDirectory } = config
  return { ...sources, literalLogDir: literalDataDirectory !== null && existsSync(literalDataDirectory) }
}

/**
 * Applies `--port` and `--host` to the listener that the other config sources define. If they define several,
 * the flags are ambiguous.
 */
function setListeners(flags: Flags, options: BrokerOptions, config: BrokerConfig): void {
  const { listeners, advertisedListeners } = config
  if (options.port === undefined && options.host === undefined) return
  const flag = options.port === undefined ? '--host' : '--port'
  const [listener] = listeners
  if (listener === undefined || listeners.length > 1) {
    throw new CommandError(
      EXIT.usage,
      `Cannot use ${flag}: there are ${listeners.length} listeners, expected one`,
      'Change the setting itself with --set listeners=…; see `millrace config explain listeners`',
    )
  }
  const changed = { ...listener, port: options.port ?? listener.port, host: options.host ?? listener.host }
  flags.set('listeners', { value: formatListeners([changed]), flag })
  if (options.host === undefined)
    for (const [key, value] of Object.entries(loopbackSettings(config))) flags.set(key, { value, flag })
  if (listener.isKafkaStyle !== true) return
  // Update `advertised.listeners` too, because a Kafka server.properties repeats the bound address there.
  const advertised = advertisedListeners.map((each) => ({
    ...each,
    host:
      [listener.host, hostname()].includes(each.host) && !/^(0\.0\.0\.0|\[?::\]?)$/.test(changed.host)
        ? changed.host
        : each.host,
    port: each.port === listener.port ? changed.port : each.port,
  }))
  flags.set('advertised.listeners', { value: formatListeners(advertised), flag })
}

async function readSettingsFile(path: string): Promise<{ readonly path: string; readonly text: string }> {
  try {
    const content = await readAtMost(createReadStream(path), CONFIG_FILE_BYTES_MAX)
    if (content === null) throw new Error(`it is larger than the limit of ${CONFIG_FILE_BYTES_MAX} bytes`)
    return { path, text: decodeText(content) }
  } catch (error) {
    const isMissing = error instanceof Error && 'code' in error && error.code === 'ENOENT'
    const found = isMissing ? 'there is no such file' : String(error instanceof Error ? error.message : error)
    throw new CommandError(
      isMissing ? EXIT.notFound : EXIT.failed,
      `Cannot read the settings file ${path}: ${found}`,
      'Check the path in --config or MILLRACE_CONFIG',
      { cause: error },
    )
  }
}
