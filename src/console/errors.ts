/** Classifies the client's errors for display. */
import { ClientError } from '../browser.ts'

export function codeOf(error: unknown): string | null {
  return error instanceof ClientError ? error.code : null
}

export function isDenied(error: unknown): boolean {
  return codeOf(error)?.endsWith('_AUTHORIZATION_FAILED') === true
}

export function isMissing(error: unknown): boolean {
  return ['UNKNOWN_TOPIC_OR_PARTITION', 'GROUP_ID_NOT_FOUND', 'RESOURCE_NOT_FOUND'].includes(
    codeOf(error) ?? '',
  )
}
