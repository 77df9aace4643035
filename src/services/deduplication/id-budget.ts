/**
 * The memory for the IDs of all partitions that a broker leads, and the health findings about it.
 *
 * A topic's usage may not exceed the memory that is still free, so a busy topic always leaves some for other topics. The
 * partitions of which the broker is the preferred leader and those that it has taken over are counted apart, so a failover does
 * not take a topic past its limit.
 */
import { humanCount } from '../../base/human-count.ts'
import type { AppendNote } from '../../broker/produce/deduplication-port.ts'
import { sizeOfId } from './id-table.ts'

/** The fraction of a topic's limit from which the health check reports a note. */
const NEARLY_FULL = 0.7
/** How long the health check reports a rejected append, in ms. Producers retry far sooner than that. */
const REFUSAL_MS = 60_000
const ADVICE = "Lower its deduplication.window.ms, or raise the brokers' heap limit (--max-old-space-size)"

export interface Account {
  readonly topic: string
  readonly isTakenOver: boolean
}

interface Pool {
  bytes: number
  /** The bytes used by each topic. A topic is removed when it reaches 0. */
  readonly topics: Map<string, number>
}

export class IdBudget {
  readonly #bytesMax: number
  readonly #own: Pool = { bytes: 0, topics: new Map() }
  readonly #takenOver: Pool = { bytes: 0, topics: new Map() }
  /** The wall-clock time of each topic's last rejected append, oldest first. */
  readonly #refusedAtMs = new Map<string, number>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#own.bytes + this.#takenOver.bytes
  }

  get isExceeded(): boolean {
    return this.bytes > this.#bytesMax
  }

  charge({ topic, isTakenOver }: Account, bytes: number): void {
    const pool = isTakenOver ? this.#takenOver : this.#own
    const topicBytes = (pool.topics.get(topic) ?? 0) + bytes
    pool.bytes += bytes
    if (topicBytes === 0) pool.topics.delete(topic)
    else pool.topics.set(topic, topicBytes)
  }

  hasRoom({ topic, isTakenOver }: Account, bytes: number): boolean {
    const pool = isTakenOver ? this.#takenOver : this.#own
    return (pool.topics.get(topic) ?? 0) + bytes <= this.#limitOf(pool, topic)
  }

  noteRefusal(topic: string, nowMs: number): void {
    this.#refusedAtMs.delete(topic)
    this.#refusedAtMs.set(topic, nowMs)
    this.#forgetRefusals(nowMs)
  }

  /** @param hasPeers - Whether another broker's partitions can move here. */
  describe(nodeId: number, hasPeers: boolean, nowMs: number): AppendNote[] {
    this.#forgetRefusals(nowMs)
    const notes = new Map<string, AppendNote>()
    const note = (topic: string, message: string, advice: string, isRefusing = false): unknown =>
      notes.set(topic, { key: `ids ${nodeId} ${topic}`, message, advice, partitions: [], isRefusing })
    if (hasPeers && this.#own.bytes > this.#bytesMax / 2) {
      const [largest] = [...this.#own.topics].reduce((most, each) => (each[1] > most[1] ? each : most))
      const message = `Broker ${nodeId} has used over half of its memory for IDs, most of all for topic ${largest}, so the IDs of a broker that fails may not fit`
      note('', message, ADVICE)
    }
    for (const pool of [this.#takenOver, this.#own])
      for (const [topic, bytes] of pool.topics) {
        const limitBytes = Math.max(bytes, this.#limitOf(pool, topic))
        if (bytes < NEARLY_FULL * limitBytes) continue
        const message = `Topic ${topic} has ${countOf(bytes)} of the ${countOf(limitBytes)} IDs that broker ${nodeId} can remember for it`
        note(topic, message, `${ADVICE}, before sends with an ID are refused`)
      }
    for (const topic of this.#refusedAtMs.keys()) {
      const message = `Topic ${topic} refuses records with a new ID: the memory for IDs on broker ${nodeId} is full`
      note(topic, message, ADVICE, true)
    }
    return [...notes.values()]
  }

  #limitOf(pool: Pool, topic: string): number {
    const bytes = pool.topics.get(topic) ?? 0
    return Math.min((this.#bytesMax - pool.bytes + bytes) / 2, this.#bytesMax - this.bytes + bytes)
  }

  #forgetRefusals(nowMs: number): void {
    for (const [topic, atMs] of this.#refusedAtMs) {
      if (Math.abs(nowMs - atMs) < REFUSAL_MS) return
      this.#refusedAtMs.delete(topic)
    }
  }
}

function countOf(bytes: number): string {
  return humanCount(Math.floor(bytes / sizeOfId()))
}
