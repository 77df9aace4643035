/**
 * Unpacks PKCS#12 stores. The `pfx` option of `node:tls` cannot read a store without a key, and it adds every extra
 * certificate of a keystore to the trusted CAs.
 */
import forge from 'node-forge'

/** @returns One PEM block for each certificate and private key. */
export function pkcs12ToPem(bytes: Buffer, password: string): string[] {
  let store: forge.pkcs12.Pkcs12Pfx
  try {
    store = forge.pkcs12.pkcs12FromAsn1(forge.asn1.fromDer(bytes.toString('latin1')), password)
  } catch (error) {
    const { message } = error as Error
    const cause = /password/i.test(message) ? 'the password is wrong' : `invalid PKCS#12: ${message}`
    throw new Error(cause, { cause: error })
  }
  return store.safeContents.flatMap(({ safeBags }) => safeBags.map(toPem))
}

/** Converts one entry of the store to PEM. The library decodes only RSA keys and certificates, and leaves others as ASN.1. */
function toPem({ type, cert, key, asn1 }: forge.pkcs12.Bag): string {
  if (cert instanceof Object) return forge.pki.certificateToPem(cert)
  if (key instanceof Object) return forge.pki.privateKeyToPem(key)
  return forge.pem.encode({
    type: type === forge.pki.oids['certBag'] ? 'CERTIFICATE' : 'PRIVATE KEY',
    body: forge.asn1.toDer(asn1).getBytes(),
  })
}
