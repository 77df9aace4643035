/** Renews the pins that keep the brokers from compacting away records that a backup must save, while the compacted partitions are copied. */
import { pause } from '../../client/abortable-waits.ts'
import type { BackupClient } from '../../client/backup/backup-client.ts'
import type { Cut } from '../../client/backup/take-cut.ts'
import type { Cancel, Clock } from '../../env/clock.ts'

/** The renewal interval: a sixth of the lease duration. */
const RENEWAL_MS = 10_000
/** The number of attempts to confirm that compaction stayed paused for the backup, so that a slow leader does not fail it. */
const CHECKS_MAX = 3
const CHECK_PAUSE_MS = 500

/** Thrown if compaction may have removed a record that the backup must save. The backup must start over with new end offsets. */
export class CutLost extends Error {}

export class CutLease {
  readonly #backups: BackupClient
  #cut: Cut<unknown> | null
  readonly #clock: Clock
  #cancelRenewal: Cancel

  constructor(clock: Clock, backups: BackupClient, cut: Cut<unknown> | null) {
    this.#backups = backups
    this.#cut = cut?.ranges.some(({ isPinned }) => isPinned) === true ? cut : null
    this.#clock = clock
    const renew = (): void => {
      // Ignore a failed renewal. If the pause of compaction has lapsed, it cannot be resumed, so `confirm` will report it.
      if (this.#cut !== null) backups.renewCut(this.#cut).catch(() => undefined)
      this.#cancelRenewal = clock.after(RENEWAL_MS, renew)
    }
    this.#cancelRenewal = clock.after(RENEWAL_MS, renew)
  }

  /**
   * Checks that compaction has stayed paused in every compacted partition of the backup. Call it after reading those partitions.
   * @throws {CutLost}
   */
  async confirm(signal: AbortSignal): Promise<void> {
    const cut = this.#cut
    if (cut === null) return
    for (let count = 1; ; count++) {
      const [lost] = await this.#backups
        .renewCut(cut, { signal })
        .catch(() => cut.ranges.filter(({ isPinned }) => isPinned))
      if (lost === undefined) return
      if (count === CHECKS_MAX)
        throw new CutLost(
          `the leader of the compacted partition ${lost.topic}-${lost.partition} changed or does not respond`,
        )
      await pause(this.#clock, CHECK_PAUSE_MS, 'Cannot confirm the cut', signal)
    }
  }

  async release(): Promise<void> {
    this.#cancelRenewal()
    const cut = this.#cut
    this.#cut = null
    if (cut !== null) await this.#backups.releaseCut(cut)
  }
}
