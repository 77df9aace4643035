/** A key in a table cell, in the chosen format. */
import type { ReactNode } from 'react'
import { visible } from '../ui/format.ts'
import { Name } from '../ui/text.tsx'
import { integerOf, type KeyFormat } from './keys.ts'
import { PREVIEW_BYTES, toHex, toText } from './payload.ts'
import { Preview } from './record-details.tsx'
import { useDecoded } from './use-decoded.ts'

export function KeyPreview({
  bytes,
  format,
}: {
  readonly bytes: Uint8Array | null
  readonly format: KeyFormat
}): ReactNode {
  const decoded = useDecoded(format === 'auto' ? bytes : null)
  if (bytes === null || bytes.length === 0 || (decoded !== null && !(decoded instanceof Error)))
    return <Preview bytes={bytes} />
  const integer = integerOf(bytes, format)
  if (integer !== null)
    return (
      <span className="mono name" title={`${integer} (${8 * bytes.length}-bit integer)`}>
        {String(integer)}
      </span>
    )
  if (format === 'auto' || format === 'integer') return <Preview bytes={bytes} />
  const start = bytes.subarray(0, PREVIEW_BYTES)
  return (
    <span className="mono name">
      <Name text={format === 'hex' ? toHex(start) : visible(toText(start))} />
    </span>
  )
}
