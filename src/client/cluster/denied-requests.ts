/** Decides whether a request that got an authorization error can safely be retried with a new OAuth token. */
import type { ApiName } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'

const FORBIDDEN = 403
const READ_ONLY = /^(Metadata|Fetch|OffsetFetch|FindCoordinator|WatchKeys)$|^List|Describe/

/**
 * Whether a response has an authorization error and its request is safe to retry. A retry is safe if the request is
 * read-only, or if every item of the request (such as each topic) was denied, so that nothing was changed.
 */
export function isRepeatableDenial(api: ApiName, response: object): boolean {
  // Share requests cannot be repeated, because even a denied one uses up its share session epoch.
  if (api === 'ShareFetch' || api === 'ShareAcknowledge') return false
  const parts = findDenied(response)
  return parts.includes(true) && (READ_ONLY.test(api) || !parts.includes(false))
}

/** Walks a response, and returns one flag for each item that has an error code: true if the item was denied. */
function findDenied(value: unknown): boolean[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return []
  const {
    errorCode,
    status,
    deniedWatches = [],
  } = value as { errorCode?: number; status?: number; deniedWatches?: number[] }
  if (
    errorByCode(errorCode ?? 0).name.endsWith('_AUTHORIZATION_FAILED') ||
    status === FORBIDDEN ||
    deniedWatches.length > 0
  )
    return [true]
  const parts = Object.values(value).flatMap(findDenied)
  return parts.length === 0 && errorCode !== undefined ? [false] : parts
}
