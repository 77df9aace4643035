/**
 * Unpacks PKCS#12 stores. The `pfx` option of `node:tls` cannot read a store without a key, and it adds every extra
 * certificate of a keystore to the trusted CAs.
 */
import forge from 'node-forge'

/** @returns One PEM block for each certificate and private key. */
export function pkcs12ToPem(bytes: Buffer, password: string): string[] {
  let store: forge.pkcs12.Pkcs12Pfx
  try {
    store = withoutDecoding(() =>
      forge.pkcs12.pkcs12FromAsn1(forge.asn1.fromDer(bytes.toString('latin1')), password),
    )
  } catch (error) {
    const { message } = error as Error
    const cause = /password/i.test(message) ? 'the password is wrong' : `invalid PKCS#12: ${message}`
    throw new Error(cause, { cause: error })
  }
  return store.safeContents.flatMap(({ safeBags }) => safeBags.map(toPem))
}

/**
 * Makes the library leave every certificate and key as ASN.1, as it does with those that it cannot decode. It has no option for
 * that, and its decoded forms lose the parameters of RSASSA-PSS. `read` must be synchronous.
 */
function withoutDecoding<T>(read: () => T): T {
  const { certificateFromAsn1, privateKeyFromAsn1 } = forge.pki
  const decline = (): never => {
    throw new Error('Not decoded')
  }
  Object.assign(forge.pki, { certificateFromAsn1: decline, privateKeyFromAsn1: decline })
  try {
    return read()
  } finally {
    Object.assign(forge.pki, { certificateFromAsn1, privateKeyFromAsn1 })
  }
}

function toPem({ type, asn1 }: forge.pkcs12.Bag): string {
  return forge.pem.encode({
    type: type === forge.pki.oids['certBag'] ? 'CERTIFICATE' : 'PRIVATE KEY',
    body: forge.asn1.toDer(asn1).getBytes(),
  })
}
