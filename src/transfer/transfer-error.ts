/** The error for failures that a backup or restore detects itself. */

export class TransferError extends Error {
  override readonly name = 'TransferError'
  readonly code = 'TRANSFER_FAILED'
  /** The category of the failure. `usage` means that the same call can never succeed. */
  readonly kind: 'failed' | 'usage' | 'notFound' | 'notAuthorised' | 'interrupted' | 'as its cause'
  /** What the operator can do, as a sentence without a final period. */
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
