/**
 * `millrace start`: runs a broker in this process until Ctrl-C. It prints to stdout where the broker listens, where its data is, and
 * what an acknowledgement guarantees. The log goes to stderr.
 */
import { Command, Option } from 'commander'
import type { Broker, BrokerConfig, StartBrokerOptions } from '../../src/index.ts'
import { parseWhole } from '../arguments.ts'
import { addBrokerOptions, brokerSources, type BrokerOptions } from './broker-settings.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError, describeError, printError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { onInterrupt } from '../interrupts.ts'
import { limitWaits } from '../terminal/stalled-reader.ts'
import {
  followParent,
  PARENT_VARIABLE,
  PORT_TAKEN,
  reportStatus,
} from '../../src/env/node/launch/parent-channel.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import { JsonTerminal } from './json-terminal.ts'
import { parseProbePort, probePortOf, Probes, statusOf } from './probe-port.ts'
import { checkNoProcessOmitted } from './process-directories.ts'
import {
  bootstrapOf,
  describePlace,
  KAFKA_READY_LINE,
  printClusterPlace,
  printPlace,
} from './startup-banner.ts'
import { BROKERS_MAX, runCluster } from './start-cluster.ts'
import { PROCESSES_MAX, runProcesses } from './start-processes.ts'
import { prepareSecureStart, writeClientAccess, type SecureStart } from './start-secure.ts'
import { awaitRecordedFailure } from './unrecorded-failure.ts'

const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const

interface StartOptions extends BrokerOptions {
  readonly brokers?: number
  readonly processes?: number
  readonly probePort?: number
  readonly ephemeral?: boolean
  readonly secure?: boolean
  readonly logLevel?: (typeof LOG_LEVELS)[number]
  readonly logFormat?: 'text' | 'json'
  readonly output?: 'text' | 'json'
}

export function startCommand(context: Context): Command {
  const command = new Command('start').description(
    'Run a broker until Ctrl-C: Kafka over TCP and over WebSocket on one port. A second Ctrl-C exits immediately; the ' +
      'next start then checks the logs. Settings come from flags, MILLRACE_… variables, a file, and defaults: see ' +
      '`millrace config explain`.',
  )
  addBrokerOptions(command)
    .addOption(
      new Option(
        '--brokers <number>',
        'run a local cluster with one process per broker, on consecutive ports starting at --port',
      ).argParser((text) => parseWhole(text, 1, BROKERS_MAX)),
    )
    .addOption(
      new Option(
        '--processes <number>',
        'use several cores: run this many brokers as one machine, on consecutive ports (default: 1)',
      )
        .argParser((text) => parseWhole(text, 1, PROCESSES_MAX))
        .conflicts('brokers'),
    )
    .addOption(
      new Option(
        '--probe-port <number>',
        'also serve /healthz, /readyz and /syncz there, without TLS, for all processes (env: MILLRACE_PROBE_PORT)',
      ).argParser(parseProbePort),
    )
    .option('--secure', 'require TLS, SASL and ACLs; creates a local CA, an admin user and a CLI profile')
    .option('--ephemeral', 'keep everything in memory; nothing is read from or written to disk')
    .addOption(
      new Option('--log-level <level>', 'minimum log level (default: warn on a terminal, else info)').choices(
        LOG_LEVELS,
      ),
    )
    .addOption(
      new Option(
        '--log-format <format>',
        'format of the log; json writes one object per line (default: text)',
      ).choices(['text', 'json']),
    )
    .addOption(
      new Option('-o, --output <format>', 'format of the startup summary (default: that of the log)').choices(
        ['text', 'json'],
      ),
    )
  return command.action((options: StartOptions) => {
    if (options.logFormat !== 'json') return start(context, options)
    context.err = new JsonTerminal(context.err.stream)
    return start(context, { output: 'json', ...options })
  })
}

async function start(context: Context, options: StartOptions): Promise<void> {
  if (options.ephemeral === true && options.dataDir !== undefined) {
    throw new CommandError(
      EXIT.usage,
      'Cannot start: --ephemeral conflicts with --data-dir',
      'Remove one of the options',
    )
  }
  context.onBrokenPipe = () => undefined // A closed stdout does not stop the broker.
  if (options.ephemeral === true && options.secure === true)
    throw new CommandError(
      EXIT.usage,
      'Cannot start: --secure stores certificates on disk and conflicts with --ephemeral',
      'Remove one of the options',
    )
  const secure =
    options.secure === true
      ? await prepareSecureStart(await loadForWriting(withoutGateway(options), context.environment))
      : undefined
  const effective = { ...options, set: new Map([...(options.set ?? []), ...(secure?.set ?? [])]) }
  const probes = new Probes()
  // A supervised broker inherits MILLRACE_PROBE_PORT but must not use it, because its supervisor serves that port.
  const probePort =
    context.environment[PARENT_VARIABLE] === undefined
      ? (options.probePort ?? probePortOf(context.environment))
      : undefined
  const server =
    probePort === undefined
      ? null
      : await probes.serve(
          await firstHostOf(effective, { ...context.environment, ...secure?.variables }),
          probePort,
        )
  try {
    if (options.brokers === undefined && (options.processes ?? 1) === 1)
      await startSingle(context, effective, secure, probes)
    else await startSeveral(context, effective, secure, probes)
  } finally {
    await server?.close()
  }
}

/** The options for reading the settings before `--secure` has added its logins, without which a gateway is refused. */
function withoutGateway(options: StartOptions): StartOptions {
  const set = new Map([...(options.set ?? []), ['http.gateway.enable', 'false']])
  return { ...options, httpGateway: false, set }
}

/** The address that the first listener binds. */
async function firstHostOf(options: StartOptions, environment: Context['environment']): Promise<string> {
  const { loadBrokerConfig } = await import('../../src/index.ts')
  return loadBrokerConfig(await brokerSources(options, environment)).listeners[0]?.host ?? '127.0.0.1'
}

/** Loads the config for a start that writes to the data directory before a broker has checked it. A Kafka data directory is rejected. */
async function loadForWriting(
  options: StartOptions,
  environment: Context['environment'],
  checksRefusals = false,
): Promise<BrokerConfig> {
  const { loadBrokerConfig } = await import('../../src/index.ts')
  return loadBrokerConfig({
    ...(await brokerSources(options, environment)),
    refusesKafkaDirectory: true,
    checksRefusals,
  })
}

async function startSingle(
  context: Context,
  options: StartOptions,
  secure: SecureStart | undefined,
  probes: Probes,
): Promise<void> {
  const { err } = context
  const sources = await brokerSources(options, { ...context.environment, ...secure?.variables })
  const { loadBrokerConfig, startBroker } = await import('../../src/index.ts')
  const hasParent = context.environment[PARENT_VARIABLE] !== undefined
  if (!hasParent && options.ephemeral !== true)
    await checkNoProcessOmitted(loadBrokerConfig({ ...sources, isStarting: true }), 1)
  const disk: { staleMarker?: string } = {}
  const startOptions: StartBrokerOptions = {
    ...sources,
    onUnrecordedFailure: (markerPath) => void (disk.staleMarker = markerPath),
    ephemeral: options.ephemeral ?? false,
    logLevel: options.logLevel ?? defaultLogLevel(context),
    logFormat: options.logFormat ?? 'text',
  }
  let broker: Broker | null = null
  const asked = { toStop: false }
  const starting = new AbortController()
  const stop = (handsOver: boolean): void => {
    asked.toStop = true
    limitWaits(context.out.stream, err.stream)
    if (err.isTty) void err.line() // Start a new line, because the terminal has echoed ^C on the current one.
    starting.abort()
    broker?.close({ handsOver }).catch(() => undefined) // The error is reported below, where the close is awaited too.
  }
  const recordFailure = async (cause: unknown): Promise<void> => {
    if (disk.staleMarker !== undefined)
      await awaitRecordedFailure(err, disk.staleMarker, cause, starting.signal)
  }
  const release = onInterrupt(() => stop(true))
  probes.ask = () => Promise.resolve([statusOf(broker)])
  if (hasParent) {
    reportStatus(() => statusOf(broker))
    followParent(stop)
  }
  try {
    broker = await startBroker({ ...startOptions, ownsProcess: true, signal: starting.signal })
    const place = await describePlace(broker, sources, options.ephemeral === true)
    const security = secure && (await writeClientAccess(context, secure.security, bootstrapOf([place])))
    if (options.output === 'json') await context.out.line(JSON.stringify({ ...place, security }))
    else await printPlace(context, [place], security)
    if (options.kafkaEnv === true && !hasParent) await err.line(KAFKA_READY_LINE)
    if (asked.toStop) stop(true)
    const reason = await broker.stopped
    limitWaits(err.stream) // A broker that has failed must exit too, so that it is restarted.
    const unsaved = await broker.close().then(
      () => null,
      (error: unknown) => error,
    )
    await recordFailure(reason ?? unsaved)
    if (reason === null && unsaved !== null) {
      await printError(err, describeError(unsaved))
      context.exitCode = EXIT.failed
      return
    }
    if (reason === null) {
      await err.line(
        options.ephemeral === true ? 'Stopped; nothing is kept' : `Stopped cleanly: ${place.dataDirectory!}`,
      )
      return
    }
    await printError(err, describeError(reason))
    await err.line('The broker stopped after a failure; the next start checks its logs')
    context.exitCode = EXIT.failed
  } catch (error) {
    if (codeOf(error) === 'NETWORK_ADDRESS_IN_USE') process.send?.(PORT_TAKEN)
    if (broker === null) await recordFailure(error)
    if (broker !== null || !asked.toStop) throw error
    await err.line('Stopped during startup')
    context.exitCode = EXIT.interrupted
  } finally {
    release()
  }
}

/** Runs `--brokers` or `--processes`. */
async function startSeveral(
  context: Context,
  options: StartOptions,
  secure: SecureStart | undefined,
  probes: Probes,
): Promise<void> {
  const { brokers, processes = 1 } = options
  if (options.ephemeral === true) {
    throw new CommandError(
      EXIT.usage,
      `Cannot start: ${brokers === undefined ? '--processes' : '--brokers'} stores data on disk and conflicts with --ephemeral`,
      'Remove one of the options; set durability=memory on topics that need no persistence',
    )
  }
  // The brokers cannot check all refusals, because they get other directories, and a protocol for each listener.
  const config = await loadForWriting(options, { ...context.environment, ...secure?.variables }, true)
  const flags = [
    ...(options.config === undefined ? [] : ['--config', options.config]),
    ...(options.httpGateway === true ? ['--http-gateway'] : []),
    ...(options.kafkaEnv === true ? ['--kafka-env'] : []),
    // Drop `broker.id`, which is an alias of `node.id` and would conflict with the ID that each broker gets.
    ...[...(options.set ?? [])]
      .filter(([key]) => key !== 'broker.id')
      .flatMap(([key, value]) => ['--set', `${key}=${value}`]),
    ...['--log-level', options.logLevel ?? (brokers === undefined ? defaultLogLevel(context) : 'warn')],
    ...['--log-format', options.logFormat ?? 'text'],
  ]
  const inherited = { flags, variables: secure?.variables ?? {} }
  const print = async (places: readonly StartedBroker[]): Promise<void> => {
    const first = places[0]!
    const security = secure && (await writeClientAccess(context, secure.security, bootstrapOf(places)))
    const summary = brokers === undefined ? { ...first, pid: process.pid } : { clusterId: first.clusterId }
    if (options.output === 'json')
      await context.out.line(JSON.stringify({ ...summary, brokers: places, security }))
    else if (brokers === undefined) await printPlace(context, places, security)
    else await printClusterPlace(context, places, config.dataDirectory, security)
    if (options.kafkaEnv === true) await context.err.line(KAFKA_READY_LINE)
  }
  if (brokers === undefined) {
    await runProcesses(context, processes, config, inherited, { onReady: print, probes })
    return
  }
  await runCluster(context, brokers, config, inherited, { onReady: print, probes })
  await context.err.line(`Stopped: ${brokers} brokers`)
}

function defaultLogLevel({ err }: Context): 'warn' | 'info' {
  return err.isTty ? 'warn' : 'info'
}
