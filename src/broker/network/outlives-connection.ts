/**
 * The requests that a client sends without waiting for the outcome, and that are therefore served even if it disconnects
 * before their turn. Kafka serves every request that it has read. Here the others are dropped: the client retries them on a
 * new connection, and a late offset commit would overwrite a newer one. A member that has left can no longer commit, so the
 * commits before its request to leave are served too.
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import { apis } from '../../protocol/apis.ts'
import { decodeRequest, RequestLimitError } from '../../protocol/frame.ts'

type Request = Exclude<ReturnType<typeof decodeRequest>, { kind: 'unserved' }>

const KEYS: ReadonlySet<number> = new Set(
  [
    apis.Produce,
    apis.OffsetCommit,
    apis.LeaveGroup,
    apis.ConsumerGroupHeartbeat,
    apis.ShareGroupHeartbeat,
  ].map(({ key }) => key),
)

/** For each waiting request of a closed connection, whether it is served. */
export function outlivesConnection(frames: readonly Uint8Array[]): boolean[] {
  const leftGroups = new Set<string | null>()
  const outlives = (frame: Uint8Array): boolean => {
    const request = decode(frame)
    if (request === null) return false
    if (request.name === 'OffsetCommit')
      return request.body.memberId !== '' && leftGroups.has(request.body.groupId)
    leftGroups.add(findLeftGroup(request))
    return isUnawaited(request)
  }
  return [...frames].reverse().map(outlives).reverse()
}

/** Whether it is a write with acks=0 or a request to leave a group. */
export function isUnawaited(request: Request): boolean {
  return request.name === 'Produce' ? request.body.acks === 0 : findLeftGroup(request) !== null
}

function findLeftGroup({ name, body }: Request): string | null {
  if (name === 'LeaveGroup') return body.groupId
  if (name !== 'ConsumerGroupHeartbeat' && name !== 'ShareGroupHeartbeat') return null
  return body.memberEpoch < 0 ? body.groupId : null
}

function decode(frame: Uint8Array): Request | null {
  if (frame.length < 2 || !KEYS.has((frame[0]! << 8) | frame[1]!)) return null
  try {
    const request = decodeRequest(frame)
    return request.kind === 'unserved' ? null : request
  } catch (error) {
    if (error instanceof DecodeError || error instanceof RequestLimitError) return null
    throw error
  }
}
