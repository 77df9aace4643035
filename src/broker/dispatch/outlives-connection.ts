/**
 * Selects the queued requests that are still served after their client has disconnected. Each API declares this in `afterClose`.
 *
 * Kafka serves every request that it has read. This broker serves those whose outcome the client does not wait for, and drops the
 * rest: the client retries them on a new connection, and a late offset commit would overwrite a newer one. A member that has left
 * its group can no longer commit, so the commits before its request to leave are served too.
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import { decodeRequest, RequestLimitError } from '../../protocol/frame.ts'
import type { AfterClose } from '../handlers/api-declaration.ts'
import type { ApiTable } from '../handlers/api-table.ts'

/** For each waiting request of a closed connection, whether it is served. */
export function outlivesConnection(apis: ApiTable, frames: readonly Uint8Array[]): boolean[] {
  const leftGroups = new Set<string>()
  const outlives = (frame: Uint8Array): boolean => {
    const afterClose = findAfterClose(apis, frame)
    if (afterClose?.kind === 'commit')
      return afterClose.groupId !== null && leftGroups.has(afterClose.groupId)
    if (afterClose?.kind === 'leave') leftGroups.add(afterClose.groupId)
    return afterClose !== null
  }
  return [...frames].reverse().map(outlives).reverse()
}

function findAfterClose(apis: ApiTable, frame: Uint8Array): AfterClose | null {
  if (!apis.mayOutliveConnection(frame)) return null
  try {
    const request = decodeRequest(frame)
    return request.kind === 'unserved' ? null : (apis.get(request.name).afterClose?.(request.body) ?? null)
  } catch (error) {
    if (error instanceof DecodeError || error instanceof RequestLimitError) return null
    throw error
  }
}
