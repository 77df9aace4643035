/** Formats a certificate's subject as Java does (RFC 2253), so that ACLs written for Kafka match. */
import type { X509Certificate } from 'node:crypto'

const EMAIL_OID = '1.2.840.113549.1.9.1'
const IA5_STRING = 0x16

export function subjectOf({ subject = '' }: Partial<Pick<X509Certificate, 'subject'>>): string {
  // OpenSSL prints one name component per line, with line breaks and separators inside values escaped.
  return subject
    .split('\n')
    .reverse()
    .map((component) => component.split(' + ').map(formatAttribute).join('+'))
    .join(',')
}

function formatAttribute(attribute: string): string {
  const [, type, value = ''] = /^([^=]+)=(.*)$/s.exec(attribute) ?? []
  if (type === undefined) return attribute
  if (type === 'emailAddress') {
    const bytes = Buffer.from(value.replace(/\\(\W)/g, '$1'))
    const length = bytes.length < 0x80 ? [bytes.length] : [0x81, bytes.length]
    return `${EMAIL_OID}=#${Buffer.from([IA5_STRING, ...length, ...bytes]).toString('hex')}`
  }
  const escaped = value.replace(/\\.|[=#]/g, (match) => (match.length === 1 ? `\\${match}` : match))
  return `${type === 'street' ? 'STREET' : type}=${escaped}`
}
