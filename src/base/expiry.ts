/** State expires when it is `retentionMs` older than `nowMs`, a wall time. */
export interface Expiry {
  readonly nowMs: number
  readonly retentionMs: number
}

/** Restricts a node's own rule to what a second node agrees to. */
export type ConfirmExpiry = (own: Expiry) => Expiry

/** The rule that expires the most among those that both `own` and one of `others` allow. Without others, nothing expires. */
export function agreedExpiry(own: Expiry, others: readonly Expiry[]): Expiry {
  let best: Expiry = { nowMs: -Infinity, retentionMs: Infinity }
  for (const other of others) {
    const nowMs = Math.min(own.nowMs, other.nowMs)
    const retentionMs = Math.max(own.retentionMs, other.retentionMs)
    if (nowMs - retentionMs > best.nowMs - best.retentionMs) best = { nowMs, retentionMs }
  }
  return best
}
