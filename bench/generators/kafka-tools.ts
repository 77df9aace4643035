/** Drives `kafka-producer-perf-test` and `kafka-e2e-latency` with their defaults, in a JVM that stays up (KafkaTools.java). */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { generatorSource } from '../peers/install.ts'
import { jarsOf, JVM_FLAGS, kafka } from '../peers/kafka.ts'
import { findCommand } from '../peers/server-process.ts'
import type { WorkloadContext } from '../workload.ts'

export type ToolName = 'ProducerPerformance' | 'EndToEndLatency'

export interface ToolOrder {
  readonly tool: ToolName
  readonly bootstrap: string
  readonly topic: string
  readonly recordBytes: number
}

/** By the tool's own clock, which leaves out the creation of its clients. */
export interface ToolResult {
  readonly records: number
  readonly elapsedMs: number
}

interface Jvm {
  readonly child: ChildProcessWithoutNullStreams
  readonly lines: AsyncIterator<string>
  readonly closed: Promise<void>
}

/** Of the first call for a topic, whose rate is unknown. */
const FIRST_RECORDS = { ProducerPerformance: 5000, EndToEndLatency: 200 } as const
/** A call aims this much beyond the end, so that a second one is rare. */
const MARGIN = 1.02
/** The share of a measurement that a further call takes at least. */
const CALL_SHARE_MIN = 0.05
const STDERR_SIZE_MAX = 3000

export class KafkaTools {
  readonly #context: WorkloadContext
  /** Records per ms of the last measurement, by topic. */
  readonly #rates = new Map<string, number>()
  #jvm: Jvm | null = null
  #stderr = ''

  constructor(context: WorkloadContext) {
    this.#context = context
    context.onClose(() => this.kill())
  }

  /** Why the tools cannot run here; null if they can. */
  async findObstacle(): Promise<string | null> {
    const why = await kafka.findObstacle(this.#context)
    if (why !== null) return why
    const hasTools = readdirSync(jarsOf(this.#context)).some((name) => /^kafka-tools-\d/.test(name))
    return hasTools ? null : 'their jar is missing: npm run bench -- install-peers'
  }

  /** The tools take a number of records, so this calls one until `durationMs` have passed. */
  async run(order: ToolOrder, durationMs: number): Promise<ToolResult> {
    const total = { records: 0, elapsedMs: 0 }
    while (total.elapsedMs < durationMs) {
      const rate = this.#rates.get(order.topic)
      const wantedMs = Math.max(MARGIN * (durationMs - total.elapsedMs), CALL_SHARE_MIN * durationMs)
      const records = rate === undefined ? FIRST_RECORDS[order.tool] : Math.ceil(rate * wantedMs)
      const { elapsedMs } = parseToolOutput(order.tool, await this.#call(wordsOf(order, records)), records)
      total.records += records
      total.elapsedMs += elapsedMs
      this.#rates.set(order.topic, total.records / total.elapsedMs)
    }
    return total
  }

  /** The next `run` starts another JVM. */
  async kill(): Promise<void> {
    const jvm = this.#jvm
    this.#jvm = null
    jvm?.child.kill('SIGKILL')
    await jvm?.closed
  }

  async #call(words: readonly string[]): Promise<string> {
    const { child, lines } = this.#jvm ?? this.#start()
    child.stdin.write(`${words.join('\t')}\n`)
    let output = ''
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
      if (line.value === 'exit 0') return output
      if (line.value.startsWith('exit ')) break
      output += `${line.value}\n`
    }
    throw new Error(`Cannot run ${words[0]!}: ${this.#stderr.trim() || 'it was killed'}`)
  }

  #start(): Jvm {
    const child = spawn(findCommand('java')!, [
      ...['-Xmx512M', ...JVM_FLAGS, '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn', '-Duser.language=en'],
      ...['-cp', join(jarsOf(this.#context), '*'), generatorSource('KafkaTools.java')],
    ])
    const note = (text: string): void => void (this.#stderr = (this.#stderr + text).slice(-STDERR_SIZE_MAX))
    child.stderr.setEncoding('utf8').on('data', note)
    for (const emitter of [child, child.stdin]) emitter.on('error', ({ message }: Error) => note(message))
    const closed = new Promise<void>((resolve) => child.once('close', () => resolve()))
    return (this.#jvm = {
      child,
      closed,
      lines: createInterface({ input: child.stdout })[Symbol.asyncIterator](),
    })
  }
}

function wordsOf({ tool, bootstrap, topic, recordBytes }: ToolOrder, records: number): string[] {
  const own = tool === 'ProducerPerformance' ? ['--throughput', -1] : ['--producer-acks', 'all']
  const shared = ['--bootstrap-server', bootstrap, '--topic', topic, '--num-records', records]
  return [tool, ...shared, '--record-size', recordBytes, ...own].map(String)
}

/** @throws {Error} If the summary is missing, or the producer sent another number of records. */
export function parseToolOutput(tool: ToolName, output: string, records: number): ToolResult {
  const summary = /^(\d+) records sent, ([\d.]+) records\/sec.*99\.9th/m.exec(output)
  if (tool === 'ProducerPerformance' && Number(summary?.[1]) === records)
    return { records, elapsedMs: (1e3 * records) / Number(summary![2]) }
  const mean = /^Avg latency: ([\d.]+) ms/m.exec(output)
  if (tool === 'EndToEndLatency' && mean !== null) return { records, elapsedMs: records * Number(mean[1]) }
  throw new Error(`Cannot read the result of ${tool}: expected a summary of ${records} records in\n${output}`)
}
