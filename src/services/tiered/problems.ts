/** What currently keeps tiered storage from working on this broker, for health checks and the log. */
import type { Clock, Logger } from '../../env/index.ts'

/** The kinds of problem. `damage` means that an object is missing or corrupt. */
export type ProblemKind = 'bucket' | 'upload' | 'read' | 'damage' | 'load' | 'restore-point' | 'cleanup'

export interface RemoteProblem {
  readonly kind: ProblemKind
  readonly message: string
}

/** How long a failure must last before it is reported, because object stores fail occasionally. Damage is reported at once. */
const GRACE_MS = 3000
/** How long a problem is listed after it was last seen. Reads happen only on demand, so no later success may clear it. */
const EXPIRY_MS: Partial<Record<ProblemKind, number>> = { read: 60_000, damage: 86_400_000 }
const LOG_INTERVAL_MS = 60_000
const PER_KIND_MAX = 100

interface Entry {
  readonly message: string
  readonly sinceMs: number
  readonly lastMs: number
  readonly isResolved: () => boolean
}

export class RemoteProblems {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger }
  readonly #byKind = new Map<ProblemKind, Map<string, Entry>>()
  readonly #loggedAtMs = new Map<ProblemKind, number>()
  failureCount = 0

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }) {
    this.#ports = ports
  }

  report(kind: ProblemKind, subject: string, message: string, isResolved = (): boolean => false): void {
    this.failureCount++
    const nowMs = this.#ports.clock.monotonicMs()
    const entries = this.#entries(kind)
    const known = entries.get(subject)
    if (known === undefined && entries.size >= PER_KIND_MAX) entries.delete(entries.keys().next().value!)
    entries.set(subject, { message, sinceMs: known?.sinceMs ?? nowMs, lastMs: nowMs, isResolved })
    if (nowMs - (this.#loggedAtMs.get(kind) ?? -Infinity) < LOG_INTERVAL_MS) return
    this.#loggedAtMs.set(kind, nowMs)
    this.#ports.logger.warn('Cannot complete a tiered storage operation', {
      event: 'remote.operation_failed',
      kind,
      cause: message,
    })
  }

  clear(kind: ProblemKind, subject: string): void {
    this.#entries(kind).delete(subject)
  }

  /**
   * The oldest persistent problem of each kind. A problem with the bucket itself hides all others except damage, because it
   * explains them.
   */
  list(): RemoteProblem[] {
    const nowMs = this.#ports.clock.monotonicMs()
    const problems: RemoteProblem[] = []
    for (const [kind, entries] of this.#byKind) {
      for (const [subject, { lastMs, isResolved }] of entries)
        if (isResolved() || nowMs - lastMs > (EXPIRY_MS[kind] ?? Infinity)) entries.delete(subject)
      const lasting = [...entries.values()].find(({ sinceMs, lastMs }) =>
        kind === 'damage' ? true : (kind === 'read' ? lastMs : nowMs) - sinceMs >= GRACE_MS,
      )
      if (lasting !== undefined) problems.push({ kind, message: lasting.message })
    }
    const hasBucketProblem = problems.some(({ kind }) => kind === 'bucket')
    return problems.filter(({ kind }) => !hasBucketProblem || kind === 'bucket' || kind === 'damage')
  }

  #entries(kind: ProblemKind): Map<string, Entry> {
    const entries = this.#byKind.get(kind) ?? new Map<string, Entry>()
    this.#byKind.set(kind, entries)
    return entries
  }
}
