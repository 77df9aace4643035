/** TLS for the network port. Adapters without real sockets (in-process, simulation, browser) ignore these options. */

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3'

/** Certificates and keys are contents, not paths. Connections that share one object share its parsed form. */
export interface TlsOptions {
  /** Trusted certificate authorities, as PEM. Default: those of the platform. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** This end's certificate, followed by any intermediates, as PEM. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`, as PEM. */
  readonly key?: string | Uint8Array | undefined
  /** A PKCS#12 keystore, in place of `cert` and `key`. */
  readonly pfx?: Uint8Array | undefined
  /** Decrypts `key` or `pfx`. */
  readonly passphrase?: string | undefined
  /** The name to send in SNI and to expect in the server's certificate. Default: the host of the address. */
  readonly servername?: string | undefined
  /** False accepts a trusted certificate for any host name. Default true. */
  readonly verifyHostname?: boolean | undefined
  /**
   * Replaces the host name check of a trusted certificate, as in Node's `tls.connect`: return an error to refuse the server. It
   * must be synchronous. It applies even if `verifyHostname` is false, and has no effect if `rejectUnauthorized` is.
   */
  readonly checkServerIdentity?: ServerIdentityCheck | undefined
  /** False accepts any server certificate, so the connection can be intercepted. Default true. */
  readonly rejectUnauthorized?: boolean | undefined
  /** Default: both versions. */
  readonly versions?: readonly TlsVersion[] | undefined
  /** OpenSSL cipher names, separated by colons. Default: those of the platform. */
  readonly ciphers?: string | undefined
}

/**
 * A custom check of the server's certificate. It is declared as a method, so that a function that takes Node's whole
 * `PeerCertificate` is also assignable.
 */
export type ServerIdentityCheck = {
  check(hostname: string, certificate: ServerCertificate): Error | undefined
}['check']

/** The main fields of Node's `PeerCertificate`, which is what a check receives. */
export interface ServerCertificate {
  readonly subject: { readonly CN?: string | string[] | undefined }
  readonly issuer: { readonly CN?: string | string[] | undefined }
  /** Such as `DNS:broker-1, IP Address:10.0.0.1`. */
  readonly subjectaltname?: string | undefined
  readonly fingerprint256: string
  /** The certificate in DER encoding. */
  readonly raw: Uint8Array
}

export interface ListenTls {
  /** Called for each connection. Return a new object to replace the certificate. */
  readonly credentials: () => TlsOptions
  readonly clientAuth: 'none' | 'requested' | 'required'
}

/** The client of an accepted TLS connection. */
export interface TlsPeer {
  /** The RFC 2253 subject of its verified certificate; null if it presented none. */
  readonly subject: string | null
}

/** A certificate and its private key, as PEM. */
export interface KeyAndCertificate {
  readonly cert: string
  readonly key: string
}

export interface CertificateOptions {
  /** Host names and IP addresses, for a server. Default: none. */
  readonly hosts?: readonly string[] | undefined
  /** Days until it expires; negative for an expired certificate. Default 365. */
  readonly days?: number | undefined
}

/** A PEM or PKCS#12 file, or PEM text. */
export type Keystore = { readonly path: string; readonly password: string } | { readonly pem: string }

export interface KeystoreSources {
  readonly keystore: Keystore | null
  readonly truststore: Keystore | null
  /** A PEM file with the private key, if the keystore holds only certificates. */
  readonly keyFile?: string | undefined
  /** Decrypts an encrypted PEM key. */
  readonly keyPassword: string
}

export interface LoadedKeystores {
  readonly credentials: Pick<TlsOptions, 'ca' | 'cert' | 'key'>
  /** The earliest expiry in the certificate chain, as wall time; null without a keystore. */
  readonly expiresAtMs: number | null
  /** Identifies the contents of the stores. */
  readonly digest: string
}

/**
 * Reads and validates a keystore and a truststore. Returns `previous` if their contents have not changed.
 *
 * @throws {Error} The message is the cause, and contains no secret.
 */
export type LoadKeystores = (sources: KeystoreSources, previous?: LoadedKeystores) => Promise<LoadedKeystores>

/** Starts the close reason of a connection that failed because of its TLS settings. */
export const TLS_FAILURE = 'TLS failed: '
export const TLS_REQUIRED = `${TLS_FAILURE}the listener requires TLS, but the client sent plaintext`

/**
 * A hint that is appended when the server closes early, because Node's TLS server verifies a client certificate after the
 * handshake and rejects it without an alert.
 */
export const CERTIFICATE_HINT = '; the server may not trust the CA of the client certificate'

/** Whether a close reason means that reconnecting with the same TLS settings would fail again. */
export function isTlsFailure(reason: string): boolean {
  return reason.includes(TLS_FAILURE)
}

/** The phrase in a connection error's message which shows that the client's own certificate or key is unusable. */
export const CERTIFICATE_UNUSABLE = 'the client certificate is unusable'
