/** Keeps compaction away from a cut while its compacted partitions are copied. */
import { pause } from '../../client/backoff.ts'
import type { BackupClient } from '../../client/backup/backup-client.ts'
import type { Cut } from '../../client/backup/take-cut.ts'
import type { Cancel, Clock } from '../../env/clock.ts'

/** A sixth of the lease. */
const RENEWAL_MS = 10_000
/** A leader that is merely slow gets several chances to confirm its pins. */
const CHECKS_MAX = 3
const CHECK_PAUSE_MS = 500

/** Compaction may have removed a value of the cut. Only a new cut helps. */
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
      // A lost pin stays lost, so `confirm` reports it.
      if (this.#cut !== null) backups.renewCut(this.#cut).catch(() => undefined)
      this.#cancelRenewal = clock.after(RENEWAL_MS, renew)
    }
    this.#cancelRenewal = clock.after(RENEWAL_MS, renew)
  }

  /** Call when the pinned ranges were read. @throws {CutLost} */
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
