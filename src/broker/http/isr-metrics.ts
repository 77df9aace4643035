/**
 * Counts ISR and leader changes from the metadata, so that those made by the controller (a fenced broker) count like
 * those that a leader requested. Only a partition's leader counts them, so the sum over brokers counts each once.
 */
import type { ImageDelta } from '../../metadata/image-delta.ts'
import { singleFamily, type MetricFamily } from '../../base/metric-family.ts'

export class IsrCounters {
  #shrinkCount = 0
  #expandCount = 0
  #leaderChangeCount = 0

  record({ changedTopics }: Pick<ImageDelta, 'changedTopics'>, nodeId: number): void {
    for (const topic of changedTopics) {
      for (const index of topic.partitions) {
        const before = topic.before.partitions[index]
        const after = topic.after.partitions[index]!
        if (before === undefined || after.leader !== nodeId) continue
        this.#shrinkCount += before.isr.filter((id) => !after.isr.includes(id)).length
        this.#expandCount += after.isr.filter((id) => !before.isr.includes(id)).length
        if (before.leader !== nodeId) this.#leaderChangeCount++
      }
    }
  }

  families(): MetricFamily[] {
    return [
      singleFamily(
        'millrace_isr_shrinks_total',
        'counter',
        'Replicas that left the ISR of a partition that this broker leads.',
        this.#shrinkCount,
      ),
      singleFamily(
        'millrace_isr_expands_total',
        'counter',
        'Replicas that joined the ISR of a partition that this broker leads.',
        this.#expandCount,
      ),
      singleFamily(
        'millrace_leader_changes_total',
        'counter',
        'Times that this broker became the leader of an existing partition.',
        this.#leaderChangeCount,
      ),
    ]
  }
}
