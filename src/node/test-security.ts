/** The `secure` option of embedded brokers and clusters. Keys and passwords are random and stay in memory. */
import type { Settings } from '../broker/config/broker-config.ts'
import { NodeRandom } from '../env/node/node-random.ts'
import type { CertificateOptions, KeyAndCertificate } from '../env/tls.ts'
import type { NodeClientOptions } from './client.ts'
import { ADMIN_USER, LOCAL_HOSTS, secureSettings } from './secure-settings.ts'

const MAP_KEY = 'listener.security.protocol.map'

/** What a client needs for a secured embedded broker, whose `bootstrap` port uses `SASL_SSL`. */
export interface TestSecurity {
  /** The CA certificate to trust, as PEM. */
  readonly ca: string
  /** The name of a super user, for PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512. */
  readonly username: string
  readonly password: string
  /** The value of `sasl.token.secrets`, for minting browser tokens. */
  readonly tokenSecret: string
  /** Issues a certificate that the broker trusts, for a subject such as `CN=orders,O=Example`. */
  readonly issueCertificate: (subject: string, options?: CertificateOptions) => Promise<KeyAndCertificate>
}

export interface SecuredSettings {
  readonly security: TestSecurity
  readonly settings: Settings
}

/** @param overrides - The caller's settings, which take precedence. */
export async function createTestSecurity(overrides: Settings = {}): Promise<SecuredSettings> {
  const { createAuthority, issueCertificate } = await import('../env/node/tls/local-ca.ts')
  const authority = await createAuthority()
  const { cert, key } = await issueCertificate(authority, 'CN=broker', { hosts: LOCAL_HOSTS })
  const random = new NodeRandom()
  const password = random.uuid()
  const tokenSecret = random.uuid() + random.uuid()
  return {
    security: {
      ca: authority.cert,
      username: ADMIN_USER,
      password,
      tokenSecret,
      issueCertificate: (subject, options) => issueCertificate(authority, subject, options),
    },
    settings: {
      ...secureSettings({ password, tokenSecret, clusterSecret: random.uuid() }),
      'ssl.keystore.key': key,
      'ssl.keystore.certificate.chain': cert,
      'ssl.truststore.certificates': authority.cert,
      ...overrides,
      [MAP_KEY]: `IN-PROCESS:SASL_PLAINTEXT,ANY:SASL_SSL,${String(overrides[MAP_KEY] ?? '')}`,
    },
  }
}

/** The client options of the admin user; none for an unsecured broker. */
export function adminOptions(security: TestSecurity | undefined): Partial<NodeClientOptions> {
  if (security === undefined) return {}
  const { ca, username, password } = security
  return {
    tls: { ca },
    sasl: { mechanism: 'SCRAM-SHA-256', username, password },
  }
}

export function requireSecurity(security: TestSecurity | undefined): TestSecurity {
  if (security === undefined)
    throw new Error('Cannot get the credentials: security is off. Start with secure: true')
  return security
}
