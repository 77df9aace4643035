/** Recognizes the responses after which a request can be repeated with a new token. */
import type { ApiName } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'

const FORBIDDEN = 403
const READ_ONLY = /^(Metadata|Fetch|OffsetFetch|FindCoordinator|WatchKeys)$|^List|Describe/

/** Whether the broker denied all of a request, or a part of one that changes nothing. */
export function isRepeatableDenial(api: ApiName, response: object): boolean {
  // A denied request uses up its share session epoch.
  if (api === 'ShareFetch' || api === 'ShareAcknowledge') return false
  const parts = findDenied(response)
  return parts.includes(true) && (READ_ONLY.test(api) || !parts.includes(false))
}

/** For each part of a response that has a result of its own, whether it was denied. */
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
