/**
 * Tracks whether a starting node is admitted to its cluster. It reports what the start is waiting for, and
 * fails the start when waiting cannot help.
 *
 * Some obstacles are transient: a peer that is down or not up yet, or one that mistakes this node for its
 * previous incarnation until it notices that the old process is dead. A different cluster ID or secret is
 * permanent. A node that a majority of the voters, or their leader, rejects for such a reason would wait
 * forever, so its start fails.
 *
 * Control plane.
 *
 * Invariants:
 * - Only a start can fail in this way. A broker that is already serving keeps its partitions and retries
 *   forever, because a mistake in the settings of other nodes must not stop it.
 * - The outcome of a connection attempt counts only until the next attempt between the same two nodes, in
 *   either direction. So a rejection ends with that peer's next incarnation, and a peer that has connected to
 *   this node is not reported as unreachable.
 *
 * @see rpc/peer-handshake.ts for the rejections.
 * @see raft/election.ts for the initial voters.
 */
import { onAbort } from '../../base/on-abort.ts'
import type { Cancel, Clock, Logger } from '../../env/index.ts'
import { describeRefusal, LOST_VOTERS_REMEDY, type RefusalReason } from '../../raft/founding.ts'
import type { QuorumDescription } from '../../raft/raft-options.ts'
import type { PeerError, PeerErrorCode } from '../../rpc/peer-error.ts'
import { BrokerError } from '../broker-error.ts'
import { STOP_ALL_REMEDY } from './migration-guard.ts'

export interface AdmissionOptions {
  readonly nodeId: number
  /** The voter IDs from the settings. Empty for a standalone node. */
  readonly voterIds: readonly number[]
  readonly addressesOf: (nodeId: number) => readonly string[]
}

/** The state of a starting node, from which `Admission` works out what the start is waiting for. */
export interface AdmissionView {
  readonly quorum: () => Pick<
    QuorumDescription,
    'isFounding' | 'leaderId' | 'namedLeaderId' | 'strangers' | 'voters'
  > &
    Partial<Pick<QuorumDescription, 'refusals' | 'historyHolderIds'>>
  /** Returns why the controller has not registered this broker yet, or null. */
  readonly obstacle: () => string | null
  /** Explains why the node does not connect to its stored peer addresses. Null if it does. */
  readonly isolation?: () => string | null
  /** Returns a further error that ends the start, or null. */
  readonly refusal?: () => BrokerError | null
  readonly isRegistered: () => boolean
  /** Aborts the start. */
  readonly signal: AbortSignal | undefined
}

/** The rejections that an operator must resolve, each with its advice. */
const ADVICE: ReadonlyMap<PeerErrorCode, string> = new Map([
  ['PEER_WRONG_CLUSTER', 'Set cluster.id to that of the cluster, or correct controller.quorum.voters'],
  ['PEER_WRONG_PROOF', 'Set the same cluster.secret on every node'],
  ['PEER_SECRET_NEEDED', 'Set the same cluster.secret on every node'],
  [
    'PEER_DUPLICATE_NODE',
    'Stop the other process, or give this one a node.id and a data directory of its own',
  ],
  ['PEER_WRONG_VERSION', STOP_ALL_REMEDY],
])

/**
 * A rejection that stays the same for this long, in ms, counts as permanent. This exceeds the time to detect a dead node (twice
 * `PeerLimits.idleMs` plus a sweep, 5 s), so a node that restarts on a new disk is not mistaken for a duplicate.
 */
const REFUSED_MS = 8000
/** After this many ms, a start reports what it is waiting for. It repeats the report later. */
const FIRST_REPORT_MS = 3000
const REPORT_INTERVAL_MS = 10_000
/** How often a waiting start checks for a permanent rejection or a due report, in ms. */
const CHECK_INTERVAL_MS = 500

interface Attempt {
  /** Null if the connection succeeded. */
  readonly error: PeerError | null
  /** The time since which all attempts have had the same outcome. */
  readonly sinceMs: number
}

export class Admission {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #options: AdmissionOptions
  readonly #attempts = new Map<number, Attempt>()

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: AdmissionOptions) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#options = options
  }

  /** Records the outcome of a connection attempt between this node and `nodeId`, in either direction. */
  onAttempt(nodeId: number, error: PeerError | null): void {
    const last = this.#attempts.get(nodeId)
    const isSame = last !== undefined && last.error?.code === error?.code
    this.#attempts.set(nodeId, { error, sinceMs: isSame ? last.sinceMs : this.#clock.monotonicMs() })
  }

  /**
   * Waits for a start, and reports what it is waiting for if that takes long.
   *
   * @throws {BrokerError} `BROKER_REFUSED` if the cluster rejects this node, `BROKER_START_ABORTED`; and what
   *   `work` rejects with.
   */
  async until(work: Promise<void>, view: AdmissionView): Promise<void> {
    const { signal } = view
    let cancel: Cancel = () => undefined
    let forget: () => void = () => undefined
    const given = new Promise<never>((_, reject) => {
      const giveUp = (): void =>
        reject(new BrokerError('BROKER_START_ABORTED', 'Cannot start the broker: startup was aborted'))
      if (signal?.aborted === true) giveUp()
      forget = onAbort(signal, giveUp)
      let tellMs = this.#clock.monotonicMs() + FIRST_REPORT_MS
      const look = (): void => {
        const nowMs = this.#clock.monotonicMs()
        const refusal = view.refusal?.() ?? this.#refusal(nowMs, view)
        if (refusal !== null) {
          reject(refusal)
          return
        }
        if (nowMs >= tellMs) {
          tellMs = nowMs + REPORT_INTERVAL_MS
          this.#logger.warn(this.obstacles(view).join('; '), {
            event: 'broker.join_blocked',
            nodeId: this.#options.nodeId,
          })
        }
        cancel = this.#clock.after(CHECK_INTERVAL_MS, look)
      }
      if (this.#options.voterIds.length > 0) cancel = this.#clock.after(CHECK_INTERVAL_MS, look)
    })
    try {
      await Promise.race([work, given])
    } finally {
      cancel()
      forget()
    }
  }

  /** Describes what the start is waiting for. The first sentence is the summary, and the others give details. */
  obstacles(view: AdmissionView): readonly string[] {
    const { nodeId, voterIds, addressesOf } = this.#options
    if (view.isRegistered())
      return ['Waiting to be unfenced: the broker is registered and is catching up with the metadata log']
    const { isFounding, leaderId, namedLeaderId, strangers, voters } = view.quorum()
    const { refusals = new Map<number, RefusalReason>(), historyHolderIds = [] } = view.quorum()
    const refused = [...refusals].find(([id]) => leaderId === null || id === leaderId)
    if (refused !== undefined) return [describeRefusal(...refused)]
    if (leaderId === null && namedLeaderId === null && historyHolderIds.length > 0)
      return [
        `Cannot found a new cluster: this node has no metadata, but ${historyHolderIds.length === 1 ? 'node' : 'nodes'} ${list(historyHolderIds)} of the same cluster.id ${historyHolderIds.length === 1 ? 'has' : 'have'}. ${LOST_VOTERS_REMEDY}. To found an empty cluster anyway, set controller.quorum.bootstrap.force=true on every voter`,
      ]
    const own = list(voters.map(({ id }) => id))
    const found: string[] = []
    for (const id of voterIds) {
      if (id === nodeId || id === leaderId) continue
      const theirs = strangers.get(id)
      const error = this.#attempts.get(id)?.error ?? null
      if (theirs !== undefined)
        found.push(
          `node ${id} is configured with voters ${list(theirs)} and this node with ${own}: give both the same controller.quorum.voters`,
        )
      else if (error !== null) found.push(`node ${id}: ${error.reason}`)
    }
    if (
      leaderId === null &&
      namedLeaderId !== null &&
      namedLeaderId !== nodeId &&
      addressesOf(namedLeaderId).length === 0
    )
      found.push(
        `node ${namedLeaderId} is the quorum leader, but its address is unknown: list all voters in controller.quorum.voters`,
      )
    if (leaderId !== null) return [`Waiting to be registered by node ${leaderId}`, view.obstacle() ?? 'it has not responded yet'] // prettier-ignore
    const isFounder = isFounding && voters.some(({ id }) => id === nodeId) && namedLeaderId === null
    const what = isFounder
      ? `Waiting for the voters ${own}: a new cluster begins when all of them are up`
      : `Waiting for a majority of the voters ${own}`
    const isolation = view.isolation?.() ?? null
    if (isolation !== null) found.push(isolation)
    // Every voter responds but no leader is elected, which can mean that too many voters have lost their disks.
    if (!isFounder && found.length === 0)
      found.push('if a majority has lost its data, see "millrace cluster quorum recover --help"')
    return [what, ...found]
  }

  /** Returns the error that fails the start if the cluster rejects this node permanently, or else null. */
  #refusal(nowMs: number, view: AdmissionView): BrokerError | null {
    const { nodeId, voterIds } = this.#options
    const { leaderId, namedLeaderId } = view.quorum()
    if (view.isRegistered() || leaderId === nodeId) return null
    for (const [code, advice] of ADVICE) {
      const refusing = [...this.#attempts].filter(
        ([, { error, sinceMs }]) => error?.code === code && nowMs - sinceMs >= REFUSED_MS,
      )
      const byVoters = refusing.filter(([id]) => voterIds.includes(id)).length
      const byLeader = refusing.some(([id]) => id === namedLeaderId)
      if (!byLeader && byVoters < Math.floor(voterIds.length / 2) + 1) continue
      const ids = refusing.map(([id]) => id)
      const who = ids.length === 1 ? `node ${ids[0]}` : `nodes ${list(ids)}`
      const reason = refusing[0]![1].error!.reason
      return new BrokerError(
        'BROKER_REFUSED',
        `Cannot join the cluster as node ${nodeId}, ${who} refused: ${reason}. ${advice}`,
      )
    }
    return null
  }
}

function list(ids: readonly number[]): string {
  return [...ids].sort((a, b) => a - b).join(', ')
}
