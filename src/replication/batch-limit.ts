/** A batch travels to a follower in one message, so the limit on messages between nodes also limits replicated batches. */
import type { BatchRejection } from '../records/produce-rejection.ts'

/** The largest batch that can be replicated: `PEER_LIMITS.messageBytesMax`, minus space for the rest of a fetch response. */
export const REPLICATED_BATCH_BYTES_MAX = 128 * 2 ** 20 - 4096

/** @returns Why a leader must not append a batch of that size, or null. */
export function checkReplicable(
  leader: { readonly hasFollowers: boolean } | null,
  batchBytes: number,
): BatchRejection | null {
  if (batchBytes <= REPLICATED_BATCH_BYTES_MAX || leader?.hasFollowers !== true) return null
  return {
    kind: 'invalid',
    error: 'MESSAGE_TOO_LARGE',
    recordErrors: [],
    message: `Cannot append the batch: it has ${batchBytes} bytes, and a partition with followers can replicate at most ${REPLICATED_BATCH_BYTES_MAX}, whatever max.message.bytes allows. Send smaller batches`,
  }
}
