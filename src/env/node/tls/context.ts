/** Translates `TlsOptions` into the options of `node:tls`. */
import { constants, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import {
  createSecureContext,
  type ConnectionOptions,
  type SecureContext,
  type SecureContextOptions,
} from 'node:tls'
import { decodeText, describeTextFault } from '../../../base/decode-text.ts'
import { findPemBlocks, findPemFault } from '../../../base/pem.ts'
import type { ServerIdentityCheck, TlsOptions } from '../../tls.ts'
import { IDENTITY_REFUSED } from './errors.ts'

const clientContexts = new WeakMap<TlsOptions, SecureContext>()

export function contextOptions(tls: TlsOptions): SecureContextOptions {
  const { ca, cert, key, pfx, passphrase, ciphers, versions = ['TLSv1.2', 'TLSv1.3'] } = tls
  return {
    ca: ca === undefined ? undefined : [ca].flat().map(toPem),
    // As in Java, every certificate in a truststore is a trust anchor, including an intermediate CA or the peer's own certificate.
    allowPartialTrustChain: ca !== undefined,
    cert: cert === undefined ? undefined : toPem(cert),
    key: key === undefined ? undefined : toPem(key),
    pfx: pfx === undefined ? undefined : Buffer.from(pfx),
    passphrase,
    ciphers,
    minVersion: versions.includes('TLSv1.2') ? 'TLSv1.2' : 'TLSv1.3',
    maxVersion: versions.includes('TLSv1.3') ? 'TLSv1.3' : 'TLSv1.2',
    // Disable session tickets and renegotiation: a resumed session would skip the expiry check, and renegotiation could change
    // the principal.
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
  }
}

/** @throws {Error} If the client's own certificate or key is unusable. */
export function clientOptions(tls: TlsOptions, host: string): ConnectionOptions {
  let secureContext = clientContexts.get(tls)
  if (secureContext === undefined) {
    if ((tls.cert === undefined) !== (tls.key === undefined))
      throw new Error('a client certificate needs both cert and key')
    secureContext = createSecureContext(contextOptions(tls))
    clientContexts.set(tls, secureContext)
  }
  if (tls.cert !== undefined) checkValidity(new X509Certificate(toPem(tls.cert)))
  return {
    secureContext,
    servername: tls.servername ?? (isIP(host) === 0 ? host : ''),
    // Always explicit, so that NODE_TLS_REJECT_UNAUTHORIZED cannot turn verification off.
    rejectUnauthorized: tls.rejectUnauthorized !== false,
    ...(tls.verifyHostname === false && { checkServerIdentity: () => undefined }),
    ...(tls.checkServerIdentity !== undefined && { checkServerIdentity: guarded(tls.checkServerIdentity) }),
  }
}

/**
 * Wraps a user's identity check so that an exception rejects the server instead of ending the process. Any result that Node
 * treats as a rejection, such as a promise, remains one.
 */
function guarded(check: ServerIdentityCheck): ServerIdentityCheck {
  return (hostname, certificate) => {
    let cause: unknown
    try {
      cause = check(hostname, certificate)
      if (cause === undefined || cause === null) return undefined
    } catch (thrown) {
      cause = thrown
    }
    if (cause instanceof Promise) cause.catch(() => undefined) // Ignore the outcome of a promise that the check returned: the server is rejected either way.
    const message = Error.isError(cause)
      ? cause.message
      : 'it must return undefined or an error, synchronously'
    return Object.assign(new Error(message, { cause }), { code: IDENTITY_REFUSED })
  }
}

/** @throws {Error} If the certificate has expired or is not valid yet. */
export function checkValidity({ validFrom, validTo }: X509Certificate): void {
  if (Date.parse(validTo) < Date.now()) throw new Error(`the certificate expired on ${validTo}`)
  if (Date.parse(validFrom) > Date.now()) throw new Error(`the certificate is not valid before ${validFrom}`)
}

/** Repairs PEM text that was mangled by pasting. Content without a PEM block, or with an incomplete one, is passed to OpenSSL unchanged. */
function toPem(content: string | Uint8Array): Buffer {
  const text = typeof content === 'string' ? content : decodeText(content)
  const fault = findPemFault(text)
  if (fault !== null) throw new Error(describeTextFault('the PEM text', fault))
  const blocks = findPemBlocks(text)
  const isComplete = blocks.length > 0 && blocks.length === text.split('-----BEGIN').length - 1
  return Buffer.from(isComplete ? blocks.join('') : content)
}
