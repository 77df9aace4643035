/**
 * The demo's producer and consumer, and their statistics. A record's value is its sequence number, so the log
 * itself shows which records are missing, duplicated or out of order.
 */
import type { Client, Consumer, Producer } from '../../src/index.ts'
import { judge, type Verdict } from './demo-verdict.ts'

/** Records per second. The rate is slow enough to watch, and high enough that records are in flight when the leader dies. */
export const RATE = 500
const TICK_MS = 10
/** How long to wait for the live consumer to make progress, in ms. Records that it has not received by then count as lost. */
const TAIL_SILENCE_MS = 5000

export class DemoLoad {
  readonly #client: Client
  readonly #topic: string
  readonly #producer: Producer
  readonly #tail: Consumer
  readonly #tailed: number[] = []
  readonly #acknowledged = new Set<number>()
  readonly #pending = new Set<Promise<void>>()
  #sentCount = 0
  #lastAckMs = 0
  #longestGapMs = 0
  #timer: NodeJS.Timeout | null = null
  #tailing: Promise<void> = Promise.resolve()

  constructor(client: Client, topic: string) {
    this.#client = client
    this.#topic = topic
    this.#producer = client.producer({ acks: 'all' })
    this.#tail = client.consumer({ topics: [topic], from: 'beginning', isolation: 'read_committed' })
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.size
  }

  get tailedCount(): number {
    return this.#tailed.length
  }

  /** The longest time between two acknowledgements, including the current wait, in ms. */
  get longestGapMs(): number {
    return this.#timer === null
      ? this.#longestGapMs
      : Math.max(this.#longestGapMs, performance.now() - this.#lastAckMs)
  }

  start(): void {
    const startMs = performance.now()
    this.#lastAckMs = startMs
    this.#timer = setInterval(() => {
      // Compute the count from the elapsed time, so that a late tick sends all records that are due.
      const dueCount = Math.floor(((performance.now() - startMs) * RATE) / 1000)
      while (this.#sentCount < dueCount) this.#send()
    }, TICK_MS)
    this.#tailing = this.#follow()
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer)
    this.#timer = null
  }

  /** Waits for pending sends and for the live consumer, then reads the log from the beginning and compares the results. */
  async finish(): Promise<Verdict & { readonly longestGapMs: number }> {
    this.stop()
    await Promise.all(this.#pending)
    const log: number[] = []
    const reader = this.#client.consumer({
      topics: [this.#topic],
      untilEnd: true,
      isolation: 'read_committed',
    })
    for await (const { value } of reader) log.push(numberOf(value))
    await reader.close()
    await this.#tailUntil(log.length)
    await this.#tail.close()
    await this.#tailing
    const seen = { acknowledged: [...this.#acknowledged], tailed: this.#tailed, log }
    return { ...judge(seen), longestGapMs: this.#longestGapMs }
  }

  /** Waits until the live consumer has received `count` records, or stops making progress. */
  async #tailUntil(count: number): Promise<void> {
    let seenCount = -1
    let grownMs = performance.now()
    while (this.#tailed.length < count && performance.now() - grownMs < TAIL_SILENCE_MS) {
      if (this.#tailed.length > seenCount) {
        seenCount = this.#tailed.length
        grownMs = performance.now()
      }
      await new Promise((resolve) => setTimeout(resolve, TICK_MS))
    }
  }

  #send(): void {
    const number = this.#sentCount++
    const sent = this.#producer.send({ topic: this.#topic, value: String(number) }).then(
      () => this.#acked(number),
      () => undefined, // A record that was not acknowledged has no guarantee, so it is not counted.
    )
    this.#pending.add(sent)
    void sent.then(() => this.#pending.delete(sent))
  }

  #acked(number: number): void {
    const nowMs = performance.now()
    this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastAckMs)
    this.#lastAckMs = nowMs
    this.#acknowledged.add(number)
  }

  async #follow(): Promise<void> {
    try {
      for await (const { value } of this.#tail) this.#tailed.push(numberOf(value))
    } catch {
      // The consumer was closed while it waited. Any records that it missed are counted as lost.
    }
  }
}

function numberOf(value: Uint8Array | null): number {
  return Number(Buffer.from(value ?? []).toString())
}
