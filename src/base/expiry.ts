/** An expiry rule: state expires when it is `retentionMs` older than the wall-clock time `nowMs`. */
export interface Expiry {
  readonly nowMs: number
  readonly retentionMs: number
}

/** Restricts a node's own expiry rule so that it expires only what a second node agrees to. */
export type ConfirmExpiry = (own: Expiry) => Expiry

/**
 * Combines `own` with each of `others`, taking the earlier time and the longer retention, and returns the combination that
 * expires the most. If `others` is empty, nothing expires.
 */
export function agreedExpiry(own: Expiry, others: readonly Expiry[]): Expiry {
  let best: Expiry = { nowMs: -Infinity, retentionMs: Infinity }
  for (const other of others) {
    const nowMs = Math.min(own.nowMs, other.nowMs)
    const retentionMs = Math.max(own.retentionMs, other.retentionMs)
    if (nowMs - retentionMs > best.nowMs - best.retentionMs) best = { nowMs, retentionMs }
  }
  return best
}
