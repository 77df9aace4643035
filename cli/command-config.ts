/** `--command-config`: the connection settings in a properties file of Kafka's Java tools or of librdkafka. Other keys are ignored. */
import { Properties } from 'properties-file/parser'
import type { TlsOptions } from '../src/index.ts'
import { SASL_MECHANISMS } from './connect-options.ts'
import { CommandError } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import type { ProfileSecurity } from './profile/profile-store.ts'
import { readSecretFile } from './security/secret-input.ts'

export interface CommandConfig extends ProfileSecurity {
  readonly bootstrap: string | undefined
  readonly tlsOptions: TlsOptions | undefined
}

type Entries = ReadonlyMap<string, string>

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']

/** Its errors never quote a value, which may be a secret. */
export async function readCommandConfig(path: string): Promise<CommandConfig> {
  const invalid = (cause: string): CommandError =>
    new CommandError(EXIT.usage, `Cannot use ${path}: ${cause}`)
  const text = await readSecretFile('client properties', path)
  const entries = new Map<string, string>()
  try {
    for (const node of new Properties(text).nodes)
      if (node.type === 'property') entries.set(node.key, node.value.trim())
  } catch {
    throw invalid('it has a malformed escape. Write each backslash twice')
  }
  const protocol = entries.get('security.protocol')?.toUpperCase() ?? 'PLAINTEXT'
  if (!PROTOCOLS.includes(protocol)) throw invalid(`security.protocol must be one of ${PROTOCOLS.join(', ')}`)
  const tlsOptions = protocol.endsWith('SSL')
    ? await tlsOf(entries).catch((error: unknown) => {
        throw invalid((error as Error).message)
      })
    : undefined
  const common = { bootstrap: entries.get('bootstrap.servers'), tlsOptions }
  if (!protocol.startsWith('SASL')) return common
  const named = (entries.get('sasl.mechanism') ?? entries.get('sasl.mechanisms'))?.toUpperCase()
  const saslMechanism = SASL_MECHANISMS.find((name) => name === named)
  if (saslMechanism === undefined)
    throw invalid(`sasl.mechanism must be one of ${SASL_MECHANISMS.join(', ')}`)
  const credential = (name: string): string | undefined =>
    entries.get(`sasl.${name}`) ?? jaasOptions(entries).get(name)
  return { ...common, saslMechanism, username: credential('username'), password: credential('password') }
}

function jaasOptions(entries: Entries): Entries {
  const options = (entries.get('sasl.jaas.config') ?? '').matchAll(
    /(\w+)\s*=\s*(?:(["'])((?:\\.|(?!\2)[^\\])*)\2|([^\s;]+))/g,
  )
  return new Map(
    Array.from(options, ([, name, , quoted, bare]) => [name!, bare ?? quoted!.replace(/\\(.)/g, '$1')]),
  )
}

async function tlsOf(entries: Entries): Promise<TlsOptions> {
  const { loadKeystores } = await import('../src/index.ts')
  const get = (key: string): string | undefined => (entries.get(key) === '' ? undefined : entries.get(key))
  const store = (
    kind: string,
    otherPath: string | undefined,
    pem: string,
  ): { pem: string } | { path: string; password: string } | null => {
    const path = get(`ssl.${kind}.location`) ?? otherPath
    if (pem !== '') return { pem }
    return path === undefined ? null : { path, password: get(`ssl.${kind}.password`) ?? '' }
  }
  const keyFile = get('ssl.key.location')
  const { credentials } = await loadKeystores({
    truststore: store('truststore', get('ssl.ca.location'), get('ssl.truststore.certificates') ?? ''),
    keystore: store(
      'keystore',
      get('ssl.certificate.location'),
      (get('ssl.keystore.certificate.chain') ?? '') + (get('ssl.keystore.key') ?? ''),
    ),
    keyPassword: get('ssl.key.password') ?? '',
    ...(keyFile === undefined ? {} : { keyFile }),
  })
  const identification = entries.get('ssl.endpoint.identification.algorithm')
  return { ...credentials, verifyHostname: identification !== '' && identification !== 'none' }
}
