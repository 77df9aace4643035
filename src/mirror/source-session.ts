/** The mirror's fetch session with one broker (KIP-227), in which an idle partition costs no bytes. It does no I/O. Data plane. */
import type { Fetched } from '../client/backup/take-batches.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { RequestInputOf } from '../protocol/apis.ts'
import { nameOf } from './side.ts'

/**
 * The fetch size per partition, which holds fewer than `BATCHES_MAX` batches. A larger batch is returned when its partition is
 * the first with records.
 */
const PARTITION_BYTES = 2 ** 20
const EPOCH_MAX = 2 ** 31 - 1

type Request = Pick<RequestInputOf<'Fetch'>, 'sessionId' | 'sessionEpoch' | 'topics' | 'forgottenTopicsData'>
type PartitionRequest = Request['topics'][number]['partitions'][number]

export interface SessionPosition extends TopicPartition {
  readonly topicId: string
  readonly leaderEpoch: number
  readonly fetchOffset: number
}

export class SourceSession {
  #id = 0
  /**
   * The session epoch of the next request; 0 starts a new session. It is also 0 while a response is outstanding, so that a new
   * session starts if that response is lost.
   */
  #epoch = 0
  #sentEpoch = 0
  /** The fetch positions that the broker's session has, by partition name. */
  #positions = new Map<string, SessionPosition>()
  /** The last response for each partition, without its records. */
  readonly #known = new Map<string, Fetched>()

  request(positions: readonly SessionPosition[]): Request {
    const next = new Map(positions.map((each) => [nameOf(each), each]))
    const before = this.#positions
    for (const [name, { topicId }] of before)
      if ((next.get(name)?.topicId ?? topicId) !== topicId) this.#epoch = 0
    if (this.#epoch === 0) {
      before.clear()
      this.#known.clear()
    }
    // A topic may appear several times, which keeps the order of the partitions.
    const topics: { topic: string; topicId: string; partitions: PartitionRequest[] }[] = []
    for (const [name, { topic, topicId, partition, leaderEpoch, fetchOffset }] of next) {
      const sent = before.get(name)
      before.delete(name)
      if (sent?.fetchOffset === fetchOffset && sent.leaderEpoch === leaderEpoch) continue
      if (topics.at(-1)?.topic !== topic) topics.push({ topic, topicId, partitions: [] })
      topics.at(-1)!.partitions.push({
        partition,
        fetchOffset,
        currentLeaderEpoch: leaderEpoch,
        partitionMaxBytes: PARTITION_BYTES,
      })
    }
    for (const name of before.keys()) this.#known.delete(name)
    const forgottenTopicsData = Array.from(before.values(), ({ topic, topicId, partition }) => ({
      topic,
      topicId,
      partitions: [partition],
    }))
    this.#positions = next
    this.#sentEpoch = this.#epoch
    this.#epoch = 0
    return { sessionId: this.#id, sessionEpoch: this.#sentEpoch, topics, forgottenTopicsData }
  }

  /**
   * @param news - The partitions of a response without an error, by name.
   * @returns The state of each requested partition, in order; undefined if the broker has never reported it.
   */
  complete(sessionId: number, news: ReadonlyMap<string, Fetched>): (Fetched | undefined)[] {
    const all = Array.from(this.#positions.keys(), (name) => news.get(name) ?? this.#known.get(name))
    for (const [name, fetched] of news) {
      if (fetched.errorCode === 0) this.#known.set(name, { ...fetched, records: null })
      else this.#known.delete(name)
    }
    this.#id = sessionId
    if (sessionId !== 0 && !all.includes(undefined)) this.#epoch = (this.#sentEpoch % EPOCH_MAX) + 1
    return all
  }
}
