/** Decodes a key or value that starts with a schema ID. */
import { useEffect, useState } from 'react'
import { READ, useSession } from '../session/session.ts'

export interface Decoded {
  readonly id: number
  /** JSON in UTF-8. */
  readonly json: Uint8Array
}

/** Null while the schema is being fetched, and for bytes without one; an error if decoding fails. */
export function useDecoded(bytes: Uint8Array | null): Decoded | Error | null {
  const { client } = useSession()
  const [result, setResult] = useState<{
    readonly bytes: Uint8Array
    readonly value: Decoded | Error
  } | null>(null)
  useEffect(() => {
    if (bytes?.[0] !== 0) return undefined
    let isCurrent = true
    const show = (value: Decoded | Error): void => {
      if (isCurrent) setResult({ bytes, value })
    }
    client
      .schemas()
      .toJson(bytes, READ)
      .then((decoded) => {
        if (decoded !== null) show({ id: decoded.id, json: new TextEncoder().encode(decoded.json) })
      }, show)
    return () => {
      isCurrent = false
    }
  }, [client, bytes])
  return result?.bytes === bytes ? result.value : null
}
