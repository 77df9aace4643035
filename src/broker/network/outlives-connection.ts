/**
 * The requests that a client sends without waiting for the outcome, and that are therefore served even if it disconnects
 * before their turn. Kafka serves every request that it has read. Here the others are dropped: the client retries them on a
 * new connection, and a late offset commit would overwrite a newer one.
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import { apis } from '../../protocol/apis.ts'
import { decodeRequest, RequestLimitError } from '../../protocol/frame.ts'

const KEYS: ReadonlySet<number> = new Set(
  [apis.Produce, apis.LeaveGroup, apis.ConsumerGroupHeartbeat, apis.ShareGroupHeartbeat].map(
    ({ key }) => key,
  ),
)

export function outlivesConnection(frame: Uint8Array): boolean {
  if (frame.length < 2 || !KEYS.has((frame[0]! << 8) | frame[1]!)) return false
  try {
    const request = decodeRequest(frame)
    if (request.kind === 'unserved') return false
    if (request.name === 'Produce') return request.body.acks === 0
    // A member leaves with a negative epoch.
    return 'memberEpoch' in request.body ? request.body.memberEpoch < 0 : request.name === 'LeaveGroup'
  } catch (error) {
    if (error instanceof DecodeError || error instanceof RequestLimitError) return false
    throw error
  }
}
