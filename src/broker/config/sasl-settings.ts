/** Settings of SASL listeners. Each can be overridden with the prefix `listener.name.<listener>.[<mechanism>.]`. */
import {
  defineConfig,
  intConfig,
  listConfig,
  longConfig,
  splitList,
  type ConfigDefinition,
  type ConfigOf,
} from '../../metadata/config-table.ts'
import { SASL_MECHANISMS, type SaslMechanism } from '../../security/sasl/mechanism.ts'
import { TOKEN_SECRET_LENGTH_MIN } from '../../security/token-format.ts'
import { parseJaasUsers, parseUserList } from '../../base/jaas.ts'

const SECRET = { fallback: '', update: 'read-only', isSensitive: true, lengthMax: 65_536 } as const

export const saslSettingsShape = {
  saslMechanisms: listConfig({
    name: 'sasl.enabled.mechanisms',
    words: [...SASL_MECHANISMS, 'GSSAPI' as const],
    fallback: 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    update: 'read-only',
    documentation: 'Mechanisms of SASL listeners. GSSAPI is not implemented, and is ignored with a warning.',
  }),
  saslPlainUsers: defineConfig(
    {
      ...SECRET,
      name: 'sasl.jaas.config',
      documentation: 'PLAIN users, as `user_<name>="<password>"` options of a PlainLoginModule entry.',
    },
    'string',
    'one JAAS entry, such as PlainLoginModule required user_alice="password";',
    parseJaasUsers,
  ),
  saslBootstrapUsers: defineConfig(
    {
      ...SECRET,
      name: 'sasl.bootstrap.users',
      documentation:
        'Initial users for PLAIN and SCRAM. An entry applies while the cluster stores no credential for that name.',
    },
    'string',
    'pairs of name="password", separated by spaces',
    (text) => {
      const users = parseUserList(text)
      return [...(users?.values() ?? [])].includes('') ? undefined : users
    },
  ),
  saslTokenSecrets: defineConfig(
    {
      ...SECRET,
      name: 'sasl.token.secrets',
      documentation: 'Secrets that verify scoped tokens for OAUTHBEARER. List two during a rotation.',
    },
    'list',
    `a list of secrets of at least ${TOKEN_SECRET_LENGTH_MIN} characters`,
    (text) => {
      const secrets = splitList(text)
      return secrets.every((secret) => secret.length >= TOKEN_SECRET_LENGTH_MIN) ? secrets : undefined
    },
  ),
  saslMessageBytesMax: intConfig({
    name: 'sasl.server.max.receive.size',
    min: 1024,
    fallback: '32768',
    update: 'read-only',
    documentation: 'Maximum size of a request before authentication, and of a SASL message.',
  }),
  saslTimeoutMs: intConfig({
    name: 'sasl.authentication.timeout.ms',
    min: 100,
    fallback: '10000',
    update: 'read-only',
    documentation: 'Time within which a connection must complete authentication or re-authentication.',
  }),
  saslFailureDelayMs: intConfig({
    name: 'connection.failed.authentication.delay.ms',
    min: 0,
    fallback: '100',
    update: 'read-only',
    documentation: 'Minimum time between a request with invalid credentials and its error response.',
  }),
  saslSessionMsMax: longConfig({
    name: 'connections.max.reauth.ms',
    min: 0,
    fallback: '0',
    update: 'read-only',
    documentation:
      'Time after which a client must re-authenticate; 0 for no limit. A session always ends when its token expires.',
  }),
  oauthJwksUrl: defineConfig(
    {
      name: 'sasl.oauthbearer.jwks.endpoint.url',
      fallback: '',
      update: 'read-only',
      documentation: "Location of the OAuth provider's public keys.",
    },
    'string',
    'an https: or file: URL, or an http: URL on loopback, without credentials',
    (text) => (text === '' || isTrustedUrl(text) ? text : undefined),
  ),
  oauthJwksRefreshMs: longConfig({
    name: 'sasl.oauthbearer.jwks.endpoint.refresh.ms',
    min: 1000,
    fallback: '3600000',
    update: 'read-only',
    documentation: 'Age at which the public keys are reloaded. An unknown key ID also reloads them.',
  }),
  oauthIssuer: textConfig(
    'sasl.oauthbearer.expected.issuer',
    '',
    'The `iss` claim of OAuth tokens. Required with a JWKS URL.',
  ),
  oauthAudiences: defineConfig(
    {
      name: 'sasl.oauthbearer.expected.audience',
      fallback: '',
      update: 'read-only',
      documentation: 'The `aud` claim of an OAuth token must contain one of these. Required with a JWKS URL.',
    },
    'list',
    'a list of audiences',
    splitList,
  ),
  oauthSubjectClaim: textConfig(
    'sasl.oauthbearer.sub.claim.name',
    'sub',
    'The claim of an OAuth token that holds the user name.',
  ),
  oauthClockSkewSeconds: intConfig({
    name: 'sasl.oauthbearer.clock.skew.seconds',
    min: 0,
    fallback: '30',
    update: 'read-only',
    documentation: 'Tolerance for the `exp` and `nbf` claims of OAuth tokens. Scoped tokens have none.',
  }),
} as const

export type SaslSettings = ConfigOf<typeof saslSettingsShape>

export function findSaslProblem(mechanisms: ReadonlyMap<SaslMechanism, SaslSettings>): string | null {
  if (mechanisms.size === 0) return 'sasl.enabled.mechanisms lists no supported mechanism'
  const bearer = mechanisms.get('OAUTHBEARER')
  if (bearer === undefined) return null
  if (bearer.oauthJwksUrl === '' && bearer.saslTokenSecrets.length === 0)
    return 'OAUTHBEARER requires sasl.oauthbearer.jwks.endpoint.url or sasl.token.secrets'
  if (bearer.oauthJwksUrl !== '' && (bearer.oauthIssuer === '' || bearer.oauthAudiences.length === 0))
    return 'a JWKS URL requires sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience'
  return null
}

function textConfig(name: string, fallback: string, documentation: string): ConfigDefinition<string> {
  return defineConfig(
    { name, fallback, documentation, update: 'read-only' },
    'string',
    'text',
    (text) => text,
  )
}

/**
 * Whether signing keys may be loaded from the URL: HTTPS, a file, or HTTP on loopback. Keys that cross a network unencrypted
 * could be replaced in transit.
 */
function isTrustedUrl(text: string): boolean {
  if (!URL.canParse(text)) return false
  const { protocol, hostname, username, password } = new URL(text)
  if (username !== '' || password !== '') return false
  if (protocol === 'http:') return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
  return protocol === 'https:' || protocol === 'file:'
}
