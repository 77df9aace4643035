/**
 * The error for metadata bytes that are not a valid record, and for a record that does not fit the state it is applied to. Either
 * means that the log or snapshot being read cannot be trusted (faults.md ST-5, X21).
 */
export class MetadataError extends Error {
  override readonly name = 'MetadataError'
  /** `METADATA_RECORD_CORRUPT`: undecodable. `METADATA_RECORD_INVALID`: decodable, but breaks a rule of the image. */
  readonly code: 'METADATA_RECORD_CORRUPT' | 'METADATA_RECORD_INVALID'

  constructor(code: MetadataError['code'], message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
