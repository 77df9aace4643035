/**
 * The demo's producer and consumer, and their statistics. A record's value is its sequence number, so the log
 * itself shows which records are missing, duplicated or out of order.
 */
import type { Client, Consumer, Producer } from '../../src/index.ts'
import { judge } from './demo-verdict.ts'
import type { Verdict } from './demo-verdict.ts'

/** Records a second: easy to follow by eye, and enough that something is always on its way when the leader dies. */
export const RATE = 500
const TICK_MS = 10
/** A tail that is given nothing for this long, in ms, though there is more, will not be given it: it is lost. */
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
    this.#tail = client.consumer({ topics: [topic], from: 'beginning' })
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.size
  }

  get tailedCount(): number {
    return this.#tailed.length
  }

  /** Longest time between two acknowledgements, the present wait included, in ms. */
  get longestGapMs(): number {
    return this.#timer === null
      ? this.#longestGapMs
      : Math.max(this.#longestGapMs, performance.now() - this.#lastAckMs)
  }

  start(): void {
    const startMs = performance.now()
    this.#lastAckMs = startMs
    this.#timer = setInterval(() => {
      // By the clock, not by ticks: a tick that comes late brings all that are due.
      const dueCount = Math.floor(((performance.now() - startMs) * RATE) / 1000)
      while (this.#sentCount < dueCount) this.#send()
    }, TICK_MS)
    this.#tailing = this.#follow()
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer)
    this.#timer = null
  }

  /** Waits for what is on its way and for the tail, reads the log from the beginning, and compares. */
  async finish(): Promise<Verdict & { readonly longestGapMs: number }> {
    this.stop()
    await Promise.all(this.#pending)
    const log: number[] = []
    const reader = this.#client.consumer({ topics: [this.#topic], from: 'beginning', untilEnd: true })
    for await (const { value } of reader) log.push(numberOf(value))
    await reader.close()
    await this.#tailUntil(log.length)
    await this.#tail.close()
    await this.#tailing
    const seen = { acknowledged: [...this.#acknowledged], tailed: this.#tailed, log }
    return { ...judge(seen), longestGapMs: this.#longestGapMs }
  }

  /** Waits until the tail was given so many records, or gets no more of them. */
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
      () => undefined, // Not acknowledged, so not promised: it counts for nothing.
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
      // Closed while it waited; whatever it missed is counted as lost.
    }
  }
}

function numberOf(value: Uint8Array | null): number {
  return Number(Buffer.from(value ?? []).toString())
}
