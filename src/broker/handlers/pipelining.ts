/**
 * Which requests of one connection may be under way at the same time, with others of their kind: those that take effect in the
 * turn in which they start, so that their effects are in order, and that then wait for replicas. One round of replication and
 * one sync serve them all. What reads those effects starts when they were answered, as every request does in Kafka.
 *
 * A process that has many groups talks to one coordinator for all of them on one connection: without this each commit would
 * wait for the commits of all the others.
 */
import { clientApiList } from '../../protocol/apis.ts'
import type { ClientApiName } from '../../protocol/apis.ts'
import type { OverlapKind } from '../../rpc/server-channel.ts'
import { declarationOf } from './index.ts'

const KINDS = { none: null, 'record-writes': 1, 'group-writes': 2, 'key-requests': 3 } as const

const KINDS_BY_KEY = new Map<number, OverlapKind | null>(
  clientApiList.map(({ key, name }) => [key, KINDS[declarationOf(name).pipelining]]),
)

/** Of a request's frame, which begins with its API key as an int16. */
export function overlapOf(frame: Uint8Array): OverlapKind | null {
  return frame.length >= 2 ? (KINDS_BY_KEY.get((frame[0]! << 8) | frame[1]!) ?? null) : null
}

/** Whether such requests overlap with others of their kind. */
export function overlaps(name: ClientApiName): boolean {
  return declarationOf(name).pipelining !== 'none'
}
