/**
 * Applies the confirmations of other nodes (witnesses), and the services' holds, to the retention and compaction of this broker's
 * logs (docs/development/faults.md W1).
 */
import { maxOf, minOf } from '../../base/arrays.ts'
import type { TopicOpinion } from '../../broker/retention-port.ts'
import type { NodeParts } from '../../broker/service.ts'
import {
  UNRESTRICTED,
  type CleanupGuard,
  type RetentionBounds,
  type RetentionRule,
  type TombstoneBounds,
} from '../../log/cleanup/cleanup-guard.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import type { Partition } from '../../replication/partition.ts'
import type { NodeReports } from './node-reports.ts'
import type { Witnesses } from './witnesses.ts'
import type { Holds } from './holds.ts'

export class LogGuard implements CleanupGuard<PartitionLog> {
  readonly #partitions: NodeParts['partitions']
  readonly #reports: NodeReports
  readonly #witnesses: Witnesses
  readonly #holds: Holds
  /**
   * The logs whose last retention check (`#unexpired`) or last compaction (`#uncompacted`) was held back because no other node
   * confirmed it.
   */
  readonly #unexpired = new WeakSet<PartitionLog>()
  readonly #uncompacted = new WeakSet<PartitionLog>()

  constructor(partitions: NodeParts['partitions'], reports: NodeReports, witnesses: Witnesses, holds: Holds) {
    this.#holds = holds
    this.#partitions = partitions
    this.#reports = reports
    this.#witnesses = witnesses
  }

  isHeldBack({ log, isLeader }: Partition): boolean {
    return (isLeader && this.#unexpired.has(log)) || (log.config.isCompacted && this.#uncompacted.has(log))
  }

  async retain(
    log: PartitionLog,
    apply: (clusterBounds?: RetentionBounds) => Promise<number>,
  ): Promise<number> {
    // Do not check whether services still need the records of a tiered log: evicting a local segment that the bucket has deletes
    // no record.
    if (log.config.keepsUncopied === true || !this.#holds.appliesTo(log.topic))
      return this.#confirm(log, apply)
    // The first pass deletes nothing, and only finds how far records have expired. The services are then asked which records they
    // still need (their holds). That happens outside the log's maintenance queue, so that a slow request does not block that queue.
    let expiredEndOffset = 0
    const applyBelow = (offset: number): Promise<number> =>
      this.#confirm(log, (clusterBounds) =>
        apply({
          ...clusterBounds,
          hold: { offset, onExpired: (endOffset) => (expiredEndOffset = endOffset) },
        }),
      )
    const count = await applyBelow(log.logStartOffset)
    const partition = this.#partitionOf(log)
    const offset = partition === null ? 0 : await this.#holds.restrict(partition, expiredEndOffset)
    return offset > log.logStartOffset ? count + (await applyBelow(offset)) : count
  }

  async #confirm(
    log: PartitionLog,
    apply: (clusterBounds?: RetentionBounds) => Promise<number>,
  ): Promise<number> {
    if (!this.#witnesses.areNeeded) return apply()
    const { deletesOldSegments, keepsUncopied } = log.config
    if (deletesOldSegments && keepsUncopied !== true && this.#partitionOf(log)?.isLeader === true)
      await this.#reports.refresh()
    const startOffset = log.logStartOffset
    const check = { isHeldBack: false }
    const count = await apply({
      rules: () => this.#opinionsOn(log).map(ruleOf),
      onHeldBack: () => (check.isHeldBack = this.#partitionOf(log)?.isLeader === true),
    })
    if (check.isHeldBack) this.#unexpired.add(log)
    else this.#unexpired.delete(log)
    // Reviewing the ISR also announces the new log start offset to the followers.
    if (log.logStartOffset > startOffset && keepsUncopied !== true) this.#partitionOf(log)?.reviewIsr()
    return count
  }

  async allowCompaction(log: PartitionLog): Promise<TombstoneBounds | null> {
    if (!this.#witnesses.areNeeded) return UNRESTRICTED
    await this.#reports.refresh()
    const agreeing = this.#witnesses
      .opinionsOn(log.topic)
      .filter(({ config }) => config.cleanupPolicy.includes('compact'))
    if (agreeing.length === 0) {
      this.#uncompacted.add(log)
      return null
    }
    this.#uncompacted.delete(log)
    const timed = agreeing.filter(({ nowMs }) => nowMs > -Infinity)
    return {
      confirmedNowMs: maxOf(timed.map(({ nowMs }) => nowMs)),
      horizonMsMin: minOf(timed.map(({ nowMs, config }) => nowMs + config.deleteRetentionMs)),
    }
  }

  #opinionsOn(log: PartitionLog): readonly TopicOpinion[] {
    const partition = this.#partitionOf(log)
    if (partition?.isLeader === true) return this.#witnesses.opinionsOn(log.topic)
    // A follower normally deletes records only after its leader has. If the partition has no leader, apply the size limit from
    // the committed configs, so that the disk does not fill up.
    return partition?.leaderId === null ? this.#witnesses.committedOpinionOn(log.topic) : []
  }

  #partitionOf(log: PartitionLog): Partition | null {
    const found = this.#partitions.lookupReplica(log.topic, log.partition)
    return typeof found !== 'string' && found.log === log ? found : null
  }
}

function ruleOf({ nowMs, config }: TopicOpinion): RetentionRule {
  return {
    nowMs,
    deletesOldSegments: config.cleanupPolicy.includes('delete'),
    retentionMs: nowMs === -Infinity ? -1 : config.retentionMs,
    retentionBytes: config.retentionBytes,
  }
}
