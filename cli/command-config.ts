/** `--command-config`: the connection settings in a properties file of Kafka's Java tools or of librdkafka. Other keys are ignored. */
import { Properties } from 'properties-file/parser'
import { findTextFault } from '../src/base/decode-text.ts'
import { parseJaasEntry } from '../src/base/jaas.ts'
import type { TlsOptions } from '../src/index.ts'
import { SASL_MECHANISMS } from './connect-options.ts'
import { CommandError } from './errors.ts'
import { EXIT } from './exit-codes.ts'
import type { ProfileSecurity } from './profile/profile-store.ts'
import { readTextFile, refuseFault } from './security/secret-input.ts'

export interface CommandConfig extends ProfileSecurity {
  readonly bootstrap: string | undefined
  readonly tlsOptions: TlsOptions | undefined
}

type Entries = ReadonlyMap<string, string>

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
/** librdkafka's aliases for settings. As in librdkafka, the last line for a setting wins. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['metadata.broker.list', 'bootstrap.servers'],
  ['sasl.mechanisms', 'sasl.mechanism'],
])
const READ_KEY = /^(security\.protocol$|sasl\.|ssl\.)/
/** Matches keys that clearly name brokers, such as `kafka.bootstrap.servers` or `BOOTSTRAP_SERVERS`. */
const ADDRESS_KEY = /bootstrap.?(server|controller)|broker.?list|brokers\W*$/i
/**
 * Matches keys that may name brokers, such as `kafka.hosts` or kcat's `-b`. Such a key counts if its value has a port and is not
 * an HTTP URL.
 */
const VAGUE_ADDRESS_KEY = /bootstrap|broker|server|host|^-b\b/i
const SECTION_LINE = /^\s*\[.+\]\s*$/m
const ADDRESS_LINES = /^\s*(?:bootstrap\.servers|metadata\.broker\.list)\s*[=:](.*)/gm
const LIBRDKAFKA_LINE =
  /^\s*(metadata\.broker\.list|sasl\.(mechanisms|username|password)|ssl\.(ca|certificate|key)\.location)\s*=/m
/** Matches a line that shows that the file uses Java's syntax: a Java-only key, or an address with an escape or line continuation. */
const JAVA_LINE =
  /^\s*(sasl\.jaas\.config|ssl\.truststore\.|ssl\.keystore\.(type|key|certificate)|bootstrap\.servers.*\\)/m

/**
 * Reads the properties file. Errors never quote a value, which may be a secret.
 *
 * @param hasAddress - Whether a flag names the brokers.
 */
export async function readCommandConfig(path: string, hasAddress = false): Promise<CommandConfig> {
  const invalid = (cause: string): CommandError =>
    new CommandError(EXIT.usage, `Cannot use ${path}: ${cause}`)
  const text = await readTextFile('client properties', path)
  if (text.trim() === '') throw invalid('it is empty')
  const entries = parseEntries(path, text)
  if (entries === null) throw invalid('it has a malformed escape. Write each backslash twice')
  const bootstrap = entries.get('bootstrap.servers')
  if (bootstrap === undefined && !hasAddress) {
    // Reject a file that seems to list brokers under an unsupported key. Ignoring that key would connect to the default address,
    // which could belong to a different cluster.
    const keys = [...entries.keys()]
    if (!keys.some((key) => READ_KEY.test(key)) || [...entries].some(seemsToNameBrokers))
      throw invalid(
        'it names no broker in a form that can be read. Add a line bootstrap.servers=HOST:PORT, or pass --bootstrap',
      )
  }
  const addresses = new Set(Array.from(text.matchAll(ADDRESS_LINES), ([, value]) => value!.trim()))
  if (!hasAddress && addresses.size > 1 && SECTION_LINE.test(text))
    throw invalid('its sections name different brokers. Use a file for each cluster, or pass --bootstrap')
  // Reject a garbled `security.protocol` key, because ignoring it would connect without TLS.
  if (!entries.has('security.protocol') && [...entries.keys()].some(isDamagedProtocolKey))
    throw invalid('the line for security.protocol has a character that is not ASCII. Type that line again')
  const protocol = entries.get('security.protocol')?.toUpperCase() ?? 'PLAINTEXT'
  if (!PROTOCOLS.includes(protocol)) throw invalid(`security.protocol must be one of ${PROTOCOLS.join(', ')}`)
  const tlsOptions = protocol.endsWith('SSL')
    ? await tlsOf(entries).catch((error: unknown) => {
        throw invalid((error as Error).message)
      })
    : undefined
  const common = { bootstrap: bootstrap && addressesOf(bootstrap), tlsOptions }
  if (!protocol.startsWith('SASL')) return common
  const named = entries.get('sasl.mechanism')?.toUpperCase()
  const saslMechanism = SASL_MECHANISMS.find((name) => name === named)
  if (saslMechanism === undefined)
    throw invalid(`sasl.mechanism must be one of ${SASL_MECHANISMS.join(', ')}`)
  const credential = (name: string): string | undefined => {
    const jaas = entries.get('sasl.jaas.config') ?? ''
    if (entries.has(`sasl.${name}`) || jaas === '') return entries.get(`sasl.${name}`)
    // Also accept an entry without the final semicolon, which Java requires but is easy to forget.
    const entry = parseJaasEntry(jaas) ?? parseJaasEntry(`${jaas}\n;`)
    if (entry === undefined)
      throw invalid('sasl.jaas.config must have the form MODULE required username="…" password="…";')
    return entry.options.get(name)
  }
  return { ...common, saslMechanism, username: credential('username'), password: credential('password') }
}

function isDamagedProtocolKey(key: string): boolean {
  return /[^ -~]/.test(key) && key.replace(/[^a-z]/g, '').startsWith('securityprotocol')
}

function seemsToNameBrokers([key, value]: readonly [string, string]): boolean {
  if (READ_KEY.test(key)) return ADDRESS_KEY.test(key)
  // Search the start of the value too, up to its `=`. In lines such as `export NAME=…` and `-X name=…`, the parser takes only the
  // first word as the key.
  const name = `${key} ${/^[^=]*(?==)/.exec(value)?.[0] ?? ''}`
  return ADDRESS_KEY.test(name) || (VAGUE_ADDRESS_KEY.test(name) && /^(?!.*https?:).*:\d{2,5}\b/.test(value))
}

/** @returns Null if Java would reject an escape. */
function parseEntries(path: string, text: string): Entries | null {
  const entries = new Map<string, string>()
  const set = (key: string, value: string): void => void entries.set(ALIASES.get(key) ?? key, value.trim())
  const check = (key: string, source: string, line: number): void =>
    refuseFault(path, findTextFault(source, 'value') ?? findTextFault(key, 'name'), line)
  if (LIBRDKAFKA_LINE.test(text) && !JAVA_LINE.test(text)) {
    // Read the file as librdkafka does, without escapes. The exception is a value in which every backslash is doubled, which was
    // evidently escaped for Java.
    for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
      const [, key, value] = /^[ \t]*([^#! \t=:]+)(?:[ \t]*[=: \t](.*))?/s.exec(line) ?? []
      if (key === undefined) continue
      check(key, line, index + 1)
      if (value !== undefined)
        set(key, /^([^\\]|\\\\)*$/.test(value) ? value.replaceAll('\\\\', '\\') : value)
    }
    return entries
  }
  let nodes: Properties['nodes']
  try {
    nodes = new Properties(text).nodes
  } catch {
    return null
  }
  for (const node of nodes) {
    if (node.type !== 'property') continue
    check(node.key, node.rawLines.join('\n'), node.startingLineNumber)
    set(node.key, node.value)
  }
  return entries
}

/** Removes a listener name or protocol before each address, which Kafka's clients ignore. Millrace's own URL schemes are kept. */
function addressesOf(servers: string): string {
  return servers
    .split(/[\s,]+/)
    .filter((address) => address !== '')
    .map((address) => address.replace(/^(?!wss?:|in-process:)[\w%.-]*:\/\//, ''))
    .join(',')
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
