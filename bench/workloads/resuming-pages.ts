/** What it costs a broker when pages catch up: all resume after a proxy has dropped them, or open their history at once. */
import { mkdtemp } from 'node:fs/promises'
import { get, type ClientRequest } from 'node:http'
import { join } from 'node:path'
import { Client } from '../../src/index.ts'
import { BrokerProcess, findBaseline } from '../broker-process.ts'
import { findCpuMs } from '../process-stats.ts'
import { NO_CONDITIONS, type Case, type Workload, type WorkloadContext } from '../workload.ts'

const TOPIC = 'inbox'
const PARTITIONS = 3
const RECORD_BYTES = 500
const RECORDS_PER_SEND = 1000
/** In a history, each page has a record after so many sends of other keys. */
const SENDS_PER_OWN_RECORD = 10
const TOY_DIVISOR = 20
const WAIT_MS = 120_000

export const resumingPages: Workload = {
  name: 'resuming-pages',
  summary: 'CPU of event streams that resume, or open their history, all at once',
  flags: ['--durability', '--baseline'],
  warmsItself: true,
  open: async (context) =>
    [...new Set([undefined, findBaseline(context, 'dist/cli/main.js')])].flatMap((main) => [
      pagesCase(context, main, 'resume', 200, 20),
      pagesCase(context, main, 'open their history', 40, 100),
    ]),
}

/** @param main - Of another build. */
function pagesCase(
  context: WorkloadContext,
  main: string | undefined,
  kind: 'resume' | 'open their history',
  fullPageCount: number,
  fullSendCount: number,
): Case {
  const [pageCount, sendCount] = [fullPageCount, fullSendCount].map((count) =>
    context.isToy ? count / TOY_DIVISOR : count,
  ) as [number, number]
  return {
    name: `${pageCount} pages ${kind}${main === undefined ? '' : ', baseline'}`,
    conditions: { ...NO_CONDITIONS, recordBytes: RECORD_BYTES, durability: context.durability },
    async run() {
      const directory = await mkdtemp(join(context.directory, 'pages-'))
      const broker = await BrokerProcess.start(context, {
        directory,
        main,
        settings: {
          'http.gateway.enable': 'true',
          'http.gateway.post.topics': '*',
          'http.gateway.stream.topics': '*',
        },
      })
      const client = new Client({ bootstrap: broker.bootstrap })
      const pages = Array.from(
        { length: pageCount },
        (_, index) => new Page(Number(new URL(broker.url).port), `user-${index}`),
      )
      try {
        await client
          .admin()
          .createTopics([
            { name: TOPIC, partitions: PARTITIONS, configs: { durability: context.durability } },
          ])
        const producer = client.producer()
        let ownCount = 0
        const sendOwn = async (): Promise<void> => {
          ownCount++
          await producer.sendAll(pages.map(({ key }) => ({ topic: TOPIC, key, value: 'own' })))
        }
        if (kind === 'resume') await Promise.all(pages.map((page) => page.open('now')))
        for (let send = 0; send < sendCount; send++) {
          if (kind !== 'resume' && send % SENDS_PER_OWN_RECORD === 0) await sendOwn()
          const value = 'x'.repeat(RECORD_BYTES)
          await producer.sendAll(
            Array.from({ length: RECORDS_PER_SEND }, (_, index) => ({
              topic: TOPIC,
              key: `other-${index}`,
              value,
            })),
          )
        }
        const [startMs, startCpuMs] = [performance.now(), findCpuMs(broker.pid) ?? NaN]
        await Promise.all(pages.map((page) => page.open('beginning')))
        await sendOwn()
        await Promise.all(pages.map((page) => page.until(() => page.recordCount >= ownCount)))
        const metrics = [
          {
            name: 'broker CPU',
            unit: 'ms',
            value: (findCpuMs(broker.pid) ?? NaN) - startCpuMs,
            better: 'lower',
          },
          { name: 'time', unit: 'ms', value: performance.now() - startMs, better: 'lower' },
        ] as const
        return {
          metrics: metrics.filter(({ value }) => !Number.isNaN(value)),
          work: `${pages.reduce((sum, page) => sum + page.recordCount, 0)} deliveries among ${sendCount * RECORDS_PER_SEND} records`,
        }
      } finally {
        for (const page of pages) page.close()
        await client.close()
        await broker.stop()
      }
    },
  }
}

/** Follows one key, and resumes with its last event ID, as `EventSource` does. */
class Page {
  readonly key: string
  recordCount = 0
  readonly #port: number
  #id: string | null = null
  #isReady = false
  #request: ClientRequest | null = null
  #onEvent = (): void => undefined

  constructor(port: number, key: string) {
    this.#port = port
    this.key = key
  }

  /** @param from - Applies only without an event ID. */
  open(from: 'now' | 'beginning'): Promise<void> {
    this.close()
    const headers = { accept: 'text/event-stream', ...(this.#id !== null && { 'last-event-id': this.#id }) }
    const url = `http://127.0.0.1:${this.#port}/topics/${TOPIC}/events?key=${this.key}&from=${from}`
    // Closing is an error for the request and its response. Any other shows as a timeout.
    const ignore = (): void => undefined
    let rest = ''
    this.#request = get(url, { headers, agent: false }, (response) => {
      response.setEncoding('utf8').on('error', ignore)
      response.on('data', (chunk: string) => {
        const events = (rest + chunk).split('\n\n')
        rest = events.pop()!
        for (const event of events) {
          this.#id = /^id: (.*)$/m.exec(event)?.[1] ?? this.#id
          this.#isReady ||= event.includes('event: ready')
          if (event.includes('"value":"own"')) this.recordCount++
        }
        this.#onEvent()
      })
    }).on('error', ignore)
    return this.until(() => this.#isReady)
  }

  until(isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () =>
          reject(new Error(`Cannot measure: the page of ${this.key} has not caught up within ${WAIT_MS} ms`)),
        WAIT_MS,
      ).unref()
      this.#onEvent = () => {
        if (!isDone()) return
        clearTimeout(timer)
        resolve()
      }
      this.#onEvent()
    })
  }

  close(): void {
    this.#isReady = false
    this.#request?.destroy()
  }
}
