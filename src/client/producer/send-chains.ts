/**
 * Links each send with an expected offset to the unsettled sends that it expects to follow directly. A send must fail if one of
 * those fails, even while it waits for buffer space. Otherwise it could be appended after another writer's records.
 */
import { NO_CONDITION } from '../../records/append-conditions.ts'
import type { ProducerRecord } from './producer-options.ts'
import type { SendConditions } from './send-conditions.ts'

interface Link {
  readonly conditions: SendConditions
  readonly topic: string | undefined
  readonly partition: number | undefined
}

export class SendChains {
  /** The sends without an outcome, by the offset after their last record. */
  readonly #unsettled = new Map<number, Set<Link>>()

  /** Runs a send with an expected offset, and links it to the unsettled sends that it expects to follow directly. */
  run<T>(
    conditions: SendConditions,
    records: readonly (Partial<ProducerRecord<unknown, unknown>> | null)[],
    send: () => Promise<T>,
  ): Promise<T> {
    const { expectedOffset } = conditions
    if (expectedOffset === NO_CONDITION || records.length === 0) return send()
    const { topic, partition } = records[0] ?? {}
    for (const other of this.#unsettled.get(expectedOffset) ?? [])
      if (other.topic === topic && (other.partition ?? partition) === (partition ?? other.partition))
        conditions.predecessors.push(other.conditions)
    const endOffset = expectedOffset + records.length
    const link = { conditions, topic, partition }
    const links = this.#unsettled.get(endOffset) ?? new Set()
    this.#unsettled.set(endOffset, links.add(link))
    return send().finally(() => {
      conditions.predecessors.length = 0
      links.delete(link)
      if (links.size === 0) this.#unsettled.delete(endOffset)
    })
  }
}
