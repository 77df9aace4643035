/** What a backup or a restore fails with on its own account. */

export class TransferError extends Error {
  override readonly name = 'TransferError'
  readonly code = 'TRANSFER_FAILED'
  /** `usage`: the same call can never work. */
  readonly kind: 'failed' | 'usage' | 'notFound' | 'notAuthorised' | 'interrupted' | 'as its cause'
  /** A sentence without a full stop. */
  readonly advice: string | null

  constructor(
    kind: TransferError['kind'],
    message: string,
    advice: string | null = null,
    options?: ErrorOptions,
  ) {
    super(message, options)
    this.kind = kind
    this.advice = advice
  }
}

/** The stable code of an error, or an empty text. */
export function codeOf(thrown: unknown): string {
  return thrown instanceof Error && 'code' in thrown && typeof thrown.code === 'string' ? thrown.code : ''
}
