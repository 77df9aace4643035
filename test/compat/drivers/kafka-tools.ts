/** Kafka's command-line tools. Each command runs one; a group member is a running kafka-console-consumer. */
import { randomUUID } from 'node:crypto'
import { murmur2 } from '../../../src/client/producer/partitioner.ts'
import type { LineProcess } from '../../support/child-process.ts'
import { runKafkaTool, startKafkaTool } from '../kafka/kafka.ts'
import type { ReadRecord, Settings } from '../support/driver.ts'
import { LocalDriver, waitFor, type Handlers } from '../support/local-driver.ts'

const FORMAT = ['--formatter-property=print.partition=true', '--formatter-property=print.offset=true']

export class KafkaToolsDriver extends LocalDriver {
  readonly #bootstrap: string
  readonly #clientId = randomUUID()
  #member: LineProcess | null = null
  #group = ''
  #takenCount = 0

  constructor({ bootstrap }: Settings) {
    super()
    this.#bootstrap = `--bootstrap-server=${bootstrap.join(',')}`
  }

  protected readonly handlers: Handlers = {
    connect: async () => {
      const version = await this.#run('kafka-topics', ['--version'])
      const brokers = await this.#run('kafka-broker-api-versions', [])
      return {
        version: /^\S+/.exec(version)![0],
        brokers: Array.from(brokers.matchAll(/\(id: (\d+) .* -> \($/gm), ([, id]) => Number(id)),
      }
    },
    create_topic: async ({ topic, partitions, replicas }) => {
      await this.#run('kafka-topics', [
        '--create',
        `--topic=${topic}`,
        `--partitions=${partitions}`,
        `--replication-factor=${replicas}`,
      ])
      return null
    },
    describe_topic: async ({ topic }) => {
      const out = await this.#run('kafka-topics', ['--describe', '--if-exists', `--topic=${topic}`])
      return out.match(/\tPartition: /g)?.length ?? null
    },
    delete_topic: async ({ topic }) => {
      await this.#run('kafka-topics', ['--delete', `--topic=${topic}`])
      return null
    },
    produce: async ({ topic, codec, idempotent, records }) => {
      const args = [
        `--topic=${topic}`,
        `--compression-codec=${codec}`,
        '--reader-property=parse.key=true',
        `--command-property=enable.idempotence=${idempotent}`,
        // The defaults, 3 retries and a request timeout of 1.5 s, suit neither a leader election nor a busy machine.
        '--message-send-max-retries=100',
        '--request-timeout-ms=30000',
      ]
      const input = records.map(({ partition, value }) => `${keyFor(partition)}\t${value}\n`).join('')
      await this.#run('kafka-console-producer', args, input)
      return records.map(() => -1)
    },
    read: async ({ topic, partition, from, count }) => {
      const offset = 'offset' in from ? from.offset : await this.#offsetAt(topic, partition, from.time)
      const args = [
        `--topic=${topic}`,
        `--partition=${partition}`,
        `--offset=${offset}`,
        `--max-messages=${count}`,
      ]
      const out = await this.#run('kafka-console-consumer', [...args, ...FORMAT])
      return recordsOf(out.split('\n'))
    },
    join: async ({ group, topic, count }) => {
      this.#group = group
      this.#takenCount = 0
      this.#member = startKafkaTool('kafka-console-consumer', [
        this.#bootstrap,
        `--topic=${topic}`,
        `--group=${group}`,
        '--from-beginning',
        `--command-property=client.id=${this.#clientId}`,
        '--command-property=heartbeat.interval.ms=500',
        ...FORMAT,
        ...(count === undefined ? [] : [`--max-messages=${count}`]),
      ])
      return null
    },
    owned: async ({ count, ms }) => {
      const endMs = performance.now() + ms
      for (;;) {
        const owned = await this.#owned()
        if (owned.length === count || performance.now() > endMs) return owned
      }
    },
    take: async ({ count, ms }) => {
      const fresh = () => recordsOf(this.#member!.outLines).slice(this.#takenCount, this.#takenCount + count)
      await waitFor(() => fresh().length === count, ms)
      const records = fresh()
      this.#takenCount += records.length
      return records
    },
    // The console consumer commits what it has printed before each rebalance and when it exits.
    commit: async () => null,
    leave: async () => {
      await this.#member!.kill('SIGTERM')
      return null
    },
  }

  async end(): Promise<void> {
    await this.#member?.kill('SIGKILL')
    this.log.push(...(this.#member?.errLines ?? []))
  }

  async #owned(): Promise<number[]> {
    const out = await this.#run('kafka-consumer-groups', ['--describe', `--group=${this.#group}`])
    const rows = out.split('\n').map((line) => line.trim().split(/\s+/))
    return rows.filter((row) => row.at(-1) === this.#clientId && row[2] !== '-').map((row) => Number(row[2]))
  }

  async #offsetAt(topic: string, partition: number, time: number): Promise<number> {
    const out = await this.#run('kafka-get-offsets', [
      `--topic-partitions=${topic}:${partition}`,
      `--time=${time}`,
    ])
    return Number(out.split(':')[2])
  }

  async #run(tool: string, args: readonly string[], input = ''): Promise<string> {
    const { code, out, err } = await runKafkaTool(tool, [this.#bootstrap, ...args], input)
    if (code !== 0) throw new Error(`${tool} exited with ${code}: ${out}${err}`)
    if (err !== '') this.log.push(err.trimEnd())
    return out
  }
}

/** The console producer picks partitions by key only. This key maps to the partition in topics with 1 to 4 partitions. */
function keyFor(partition: number): string {
  for (let key = 0; ; key++) {
    if ((murmur2(Buffer.from(String(key))) & 0x7fff_ffff) % 12 === partition) return String(key)
  }
}

function recordsOf(lines: readonly string[]): ReadRecord[] {
  return lines.flatMap((line) => {
    const [, partition, offset, value] = /^Partition:(\d+)\tOffset:(\d+)\t(.*)$/.exec(line) ?? []
    return value === undefined ? [] : [{ partition: Number(partition), offset: Number(offset), value }]
  })
}
