/** The errors of the REST API. The codes are Confluent's, and their first three digits are the HTTP status. */

export const REGISTRY_ERRORS = {
  BAD_REQUEST: 400,
  UNAUTHENTICATED: 40101,
  FORBIDDEN: 40301,
  NO_ROUTE: 404,
  SUBJECT_NOT_FOUND: 40401,
  VERSION_NOT_FOUND: 40402,
  SCHEMA_NOT_FOUND: 40403,
  SUBJECT_SOFT_DELETED: 40404,
  SUBJECT_NOT_SOFT_DELETED: 40405,
  VERSION_SOFT_DELETED: 40406,
  VERSION_NOT_SOFT_DELETED: 40407,
  NO_SUBJECT_CONFIG: 40408,
  NO_SUBJECT_MODE: 40409,
  METHOD_NOT_ALLOWED: 405,
  INCOMPATIBLE: 40901,
  TOO_LARGE: 413,
  UNSUPPORTED_MEDIA_TYPE: 415,
  INVALID_SCHEMA: 42201,
  INVALID_VERSION: 42202,
  INVALID_COMPATIBILITY: 42203,
  INVALID_MODE: 42204,
  NOT_PERMITTED: 42205,
  STILL_REFERENCED: 42206,
  INVALID_SUBJECT: 42208,
  THROTTLED: 42901,
  /** The request may have been applied. */
  TIMED_OUT: 50002,
  /** The request was not applied. */
  NO_LEADER: 50004,
} as const

export class RegistryError extends Error {
  override readonly name = 'RegistryError'
  readonly errorCode: number

  constructor(error: keyof typeof REGISTRY_ERRORS, message: string) {
    super(message)
    this.errorCode = REGISTRY_ERRORS[error]
  }

  get status(): number {
    return Number(String(this.errorCode).slice(0, 3))
  }
}
