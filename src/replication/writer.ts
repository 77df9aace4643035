/**
 * The kinds of writer to a partition, and which of them each mirror state accepts (docs/development/faults.md
 * MR1). Data plane.
 */
import { assertNever } from '../base/assert.ts'
import type { MirrorRules } from '../metadata/mirrored-topics.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'

export type Writer =
  | { readonly kind: 'client' }
  | { readonly kind: 'marker' }
  | { readonly kind: 'restore' }
  | { readonly kind: 'mirror'; readonly generation: number }

export interface WriteRefusal {
  readonly error: 'POLICY_VIOLATION' | 'UNKNOWN_LEADER_EPOCH'
  readonly message: string
}

export const CLIENT: Writer = { kind: 'client' }
export const MARKER: Writer = { kind: 'marker' }

export function findWriteRefusal(mirror: MirrorRules | null, writer: Writer): WriteRefusal | null {
  switch (writer.kind) {
    case 'client':
    case 'restore':
      return mirror === null ? null : { error: 'POLICY_VIOLATION', message: mirror.refusal }
    case 'marker':
      return mirror?.acceptsMarkers === true ? null : findWriteRefusal(mirror, CLIENT)
    case 'mirror':
      return (
        checkGeneration(mirror, writer.generation) ??
        (mirror?.state === MirrorState.FOLLOWING || mirror?.state === MirrorState.SEALED
          ? null
          : { error: 'POLICY_VIOLATION', message: 'the topic does not follow a source' })
      )
    default:
      return assertNever(writer)
  }
}

/**
 * Rejects a write from a mirror process whose `generation` (the metadata version at which the topic entered its mirror state)
 * differs from the partition's. Either side may have the stale metadata, so the error is retriable.
 */
export function checkGeneration(mirror: MirrorRules | null, generation: number): WriteRefusal | null {
  return mirror?.generation === generation
    ? null
    : { error: 'UNKNOWN_LEADER_EPOCH', message: 'the mirror state of the topic has changed' }
}
