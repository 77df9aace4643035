/**
 * Runs a stream processor's CountJob on three broker processes and checks its output.
 *
 * The job reads `<key> <id>` from `input`, repartitions by key, and writes `<key> <id> <count so far>` to `output`. The
 * result is exact if every ID appears once and the counts of each key are 1, 2, … without a gap or a repetition.
 */
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import { Client } from '../../../src/index.ts'
import { LineProcess, run } from '../../support/child-process.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { inSync } from '../../support/every-broker.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { readValues } from '../support/inspect.ts'

const { COMPAT_CACHE, XDG_CACHE_HOME } = process.env
export const CACHE = resolve(
  COMPAT_CACHE ?? join(XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'millrace-compat'),
)
const PARTITIONS = 3
const KEYS = 10
const WAIT_MS = 240_000

export async function installEngine(engine) {
  const { code } = await run('bash', [join(import.meta.dirname, '../install.sh'), CACHE, engine])
  if (code !== 0)
    throw new Error(
      `Cannot install ${engine}: see ${CACHE}/${engine}.log. It needs Maven and JDK 17 or later.`,
    )
}

export class Workload {
  #cluster
  #client
  #engine
  #jobArguments
  #directory = temporaryDirectory('engine')
  #workers = []
  #input = []
  /** What a read_committed consumer has received while the faults happened. */
  #output = []
  #writtenCount = 0
  #isFeeding = true
  #feeding
  #failure = null

  async start(engine, workers, ...jobArguments) {
    this.#engine = engine
    this.#jobArguments = jobArguments
    this.#cluster = await ClusterProcesses.forTest({
      directory: this.#directory,
      settings: {
        'offsets.topic.num.partitions': '3',
        'transaction.state.log.num.partitions': '3',
        'broker.session.timeout.ms': '4000',
      },
    })
    this.#client = new Client({ bootstrap: [...this.#cluster.bootstrap] })
    onTestFailed(() => {
      for (const lines of [this.#cluster.complaints, ...this.#workers.map(({ errLines }) => errLines)])
        console.error(
          lines
            .filter((line) => !line.startsWith('\t'))
            .slice(-30)
            .join('\n'),
        )
    })
    onTestFinished(async () => {
      this.#isFeeding = false
      await Promise.all(this.#workers.map((worker) => worker.kill('SIGKILL')))
      await this.#client.close()
    })
    await this.#client
      .admin()
      .createTopics(
        ['input', 'output'].map((name) => ({ name, partitions: PARTITIONS, replicationFactor: 3 })),
      )
    for (let index = 0; index < workers; index++) this.startWorker(index)
    const fail = (error) => (this.#failure ??= error)
    this.#feeding = this.#feed().catch(fail)
    this.#follow('read_committed', (value) => this.#output.push(value)).catch(fail)
    this.#follow('read_uncommitted', () => this.#writtenCount++).catch(fail)
    await this.catchUp()
  }

  startWorker(index) {
    const home = join(CACHE, this.#engine)
    const worker = new LineProcess('java', [
      '-XX:TieredStopAtLevel=1',
      '-XX:+UseSerialGC',
      '-Xmx768m',
      '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
      `-Djava.io.tmpdir=${this.#directory}`,
      '-cp',
      `${home}/classes:${home}/libs/*`,
      'CountJob',
      this.#cluster.bootstrap.join(),
      join(this.#directory, `worker-${index}`),
      ...this.#jobArguments,
    ])
    this.#workers[index] = worker
    void worker.exited.then(({ code, signal }) => {
      if (signal !== 'SIGKILL') this.#failure ??= new Error(`Worker ${index} exited with ${code ?? signal}`)
    })
  }

  /** Kills a worker just after output was written, when a transaction is likely to be open. */
  async killWorker(index) {
    const before = this.#writtenCount
    await this.#until('the job writes', () => this.#writtenCount > before)
    await this.#workers[index].kill('SIGKILL')
  }

  /** Kills a broker, and restarts it after the job has caught up without it. */
  async failBroker(nodeId) {
    await this.#cluster.broker(nodeId).kill()
    await this.catchUp()
    await this.#cluster.broker(nodeId).restart()
    for (const topic of ['input', 'output', '__transaction_state'])
      await inSync(this.#cluster.bootstrap, topic, WAIT_MS)
  }

  /** Waits until the job has committed output for records that are sent from now on. */
  async catchUp() {
    const count = this.#input.length
    await this.#until(`more than ${count} records are committed`, () => this.#output.length > count)
  }

  async hasAbortedOutput() {
    const written = await readValues(this.#client, 'output', 'read_uncommitted')
    return new Set(written.map(inputOf)).size < written.length
  }

  async expectExactResult() {
    this.#isFeeding = false
    await this.#feeding
    await this.#until(
      'all input is processed',
      () => new Set(this.#output.map(inputOf)).size >= this.#input.length,
    )
    const expectedCounts = this.#input.map((_, id) => `k${id % KEYS} ${Math.floor(id / KEYS) + 1}`).sort()
    for (const output of [this.#output, await readValues(this.#client, 'output')]) {
      expect(output.map(inputOf).sort()).toEqual(this.#input.toSorted())
      expect(output.map((value) => value.replace(/ \d+ /, ' ')).sort()).toEqual(expectedCounts)
    }
    expect(this.#cluster.errors).toEqual([])
  }

  async #feed() {
    await using producer = this.#client.producer()
    while (this.#isFeeding) {
      const records = Array.from({ length: 30 }, (_, index) => {
        const id = this.#input.length + index
        return { topic: 'input', partition: id % PARTITIONS, value: `k${id % KEYS} ${id}` }
      })
      this.#input.push(...records.map(({ value }) => value))
      await producer.sendAll(records)
      await pause(300)
    }
  }

  async #follow(isolation, onValue) {
    await using consumer = this.#client.consumer({ topics: ['output'], from: 'beginning', isolation })
    for await (const { value } of consumer) onValue(Buffer.from(value).toString())
  }

  async #until(what, holds) {
    await until(what, () => this.#failure !== null || holds(), WAIT_MS)
    if (this.#failure !== null) throw this.#failure
  }
}

const inputOf = (value) => value.slice(0, value.lastIndexOf(' '))
