/** `millrace bench`: its command line. The measurement is loaded only when it runs. */
import { Argument, Command, InvalidArgumentError, Option } from 'commander'
import { VALUE_KINDS } from '../../bench/core/values.ts'
import {
  parseDuration,
  parseKeyValue,
  parseReplicationFactor,
  parseSetting,
  parseSize,
  parseWhole,
} from '../arguments.ts'
import { addConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { addOutputOption } from '../terminal/output.ts'
import { TESTS, type BenchOptions, type TestName } from './bench-options.ts'

/** The maximum record size: half of the producer's buffer. */
const RECORD_BYTES_MAX = 16 * 2 ** 20
const IN_FLIGHT_BYTES_MAX = 2 ** 30
/** The maximum for each of --producers, --consumers and --groups. All clients run in this process. */
const CLIENTS_MAX = 1000
const PARTITIONS_MAX = 100_000
const LOCAL_BROKERS_MAX = 9

const EXAMPLES = `
Without --duration and --records, each test stops after 10 s or 1 GiB of values.
The first example runs all tests on three temporary brokers.

Examples:
  millrace bench --local
  millrace bench produce -b kafka:9092 --partitions 128 --values json -z lz4
  millrace bench end-to-end --rate 2000 --groups 3 --html report.html`

const whole =
  (min: number, max = Number.MAX_SAFE_INTEGER) =>
  (text: string): number =>
    parseWhole(text, min, max)

const size =
  (min: number, max: number) =>
  (text: string): number => {
    const bytes = parseSize(text)
    if (bytes < min || bytes > max)
      throw new InvalidArgumentError(`Expected a size from ${min} to ${max / 2 ** 20}MiB.`)
    return bytes
  }

function parsePositiveDuration(text: string): number {
  const durationMs = parseDuration(text)
  if (durationMs < 1) throw new InvalidArgumentError('Expected at least 1ms.')
  return durationMs
}

export function benchCommand(context: Context): Command {
  const command = new Command('bench')
    .description(
      'Measure throughput and latency of any Kafka-protocol cluster, or of a temporary local one. Deletes only the topic and groups that it created.',
    )
    .addArgument(new Argument('[test...]', 'what to measure; all if omitted').choices(TESTS))
    .addOption(
      new Option('--local', 'start temporary brokers on loopback ports').conflicts([
        'bootstrap',
        'bootstrapServer',
        'profile',
        'keep',
        'tls',
        'tlsCa',
        'tlsCert',
        'tlsKey',
        'username',
        'passwordFile',
        'tokenFile',
        'saslMechanism',
      ]),
    )
    .option('--brokers <count>', 'with --local: number of brokers (default: 3)', whole(1, LOCAL_BROKERS_MAX))
    .option('--set <key=value>', 'with --local: broker setting; may be repeated', parseKeyValue)
    .option('-t, --topic <name>', 'use this topic, created if missing (default: a random name)')
    .option('-p, --partitions <count>', 'partitions of the new topic (default: 6)', whole(1, PARTITIONS_MAX))
    .option(
      '-r, --replication-factor <count>',
      'its replicas (default: 3, or all brokers if fewer)',
      parseReplicationFactor,
    )
    .option('-c, --config <key=value>', 'its settings, such as durability=os; may be repeated', parseSetting)
    .option('--keep', 'keep the new topic afterwards')
    .option('-s, --size <size>', 'bytes per value', size(0, RECORD_BYTES_MAX), 1024)
    .addOption(
      new Option(
        '--values <kind>',
        'content of the values (default: json with a codec, else random)',
      ).choices(VALUE_KINDS),
    )
    .option('--keys <count>', 'distinct keys; with 0, records go to the partitions in turn', whole(0), 0)
    .addOption(
      new Option('-z, --compression <codec>', 'batch compression')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .addOption(
      new Option('--acks <level>', 'acknowledgement to wait for').choices(['all', '1', '0']).default('all'),
    )
    .option(
      '--rate <count>',
      'records per second in total (default: unlimited; 1000 for end-to-end)',
      whole(1),
    )
    .option(
      '--in-flight <size>',
      'unacknowledged bytes in total, without --rate (default: 4MiB)',
      size(1, IN_FLIGHT_BYTES_MAX),
    )
    .option('--producers <count>', 'producers, each with its own connections', whole(1, CLIENTS_MAX), 1)
    .option(
      '--groups <count>',
      'consumer groups, each reading everything; 0 assigns partitions directly',
      whole(0, CLIENTS_MAX),
      0,
    )
    .option('--consumers <count>', 'consumers per group', whole(1, CLIENTS_MAX), 1)
    .option('--group-prefix <text>', 'start of the group IDs', 'millrace-bench')
    .option('-d, --duration <time>', 'stop each test after this time', parsePositiveDuration)
    .option('-n, --records <count>', 'stop each test after this many records', whole(1))
    .option('--warm-up <time>', 'unmeasured load before produce and end-to-end (default: 2s)', parseDuration)
    .option('--html <file>', 'also write a self-contained HTML report')
    .option('-q, --quiet', 'print no progress')
    .addHelpText('after', EXAMPLES)
  addOutputOption(command)
  return addConnectOptions(command).action(async (tests: TestName[], options: BenchOptions) => {
    const { runBench } = await import('./bench-run.ts')
    await runBench(context, tests, options)
  })
}
