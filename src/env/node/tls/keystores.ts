/** Reads keystores and truststores, and validates them before any connection uses them. The content decides the format. */
import { createHash, createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { createSecureContext } from 'node:tls'
import { minOf } from '../../../base/arrays.ts'
import { decodeText } from '../../../base/decode-text.ts'
import { findPemBlocks, findPemFault } from '../../../base/pem.ts'
import type { Keystore, KeystoreSources, LoadedKeystores } from '../../tls.ts'
import { errnoOf } from '../file-errors.ts'
import { checkValidity, contextOptions } from './context.ts'
import { LEGACY_KEY_HINT, tlsCause } from './errors.ts'

const STORE_BYTES_MAX = 4 * 1024 * 1024
const JKS_MAGIC = /^(feedfeed|cececece)/
const DER_SEQUENCE = 0x30

/** The DER object identifiers of the PKCS#8 encryptions that need OpenSSL's legacy provider. */
const LEGACY_ALGORITHMS = {
  'PBE-MD2-DES': '2a864886f70d010501',
  'PBE-MD5-DES': '2a864886f70d010503',
  'PBE-MD5-RC2-64': '2a864886f70d010506',
  'PBE-SHA1-DES': '2a864886f70d01050a',
  'PBE-SHA1-RC2-64': '2a864886f70d01050b',
  'PBE-SHA1-RC4-128': '2a864886f70d010c0101',
  'PBE-SHA1-RC4-40': '2a864886f70d010c0102',
  'PBE-SHA1-RC2-128': '2a864886f70d010c0105',
  'PBE-SHA1-RC2-40': '2a864886f70d010c0106',
}
/** A key's encryption algorithm identifier lies within this many bytes of its start. */
const ALGORITHM_END = 24

interface Identity {
  readonly cert: string
  readonly key: string
  readonly expiresAtMs: number
}

/** Implements `LoadKeystores`. */
export async function loadKeystores(
  { keystore, truststore, keyFile, keyPassword }: KeystoreSources,
  previous?: LoadedKeystores,
): Promise<LoadedKeystores> {
  const keyBytes = await withStore('keystore', keystore, read)
  const trustBytes = await withStore('truststore', truststore, read)
  const separateKey = keyFile === undefined ? null : { path: keyFile, password: '' }
  const separateBytes = await withStore('key file', separateKey, read)
  const digest = createHash('sha256')
    .update(separateBytes ?? '')
    .update(keyBytes ?? '')
    .update(trustBytes ?? '')
    .digest('hex')
  if (digest === previous?.digest) return previous
  const keyBlocks = await withStore('key file', separateKey, (store) => pemBlocks(store, separateBytes!))
  const identity = await withStore('keystore', keystore, async (store) =>
    identityOf([...(await pemBlocks(store, keyBytes!)), ...(keyBlocks ?? [])], keyPassword),
  )
  const ca = await withStore('truststore', truststore, async (store) =>
    certificatesOf(await pemBlocks(store, trustBytes!)).map(String),
  )
  const credentials = { ca, cert: identity?.cert, key: identity?.key }
  createSecureContext(contextOptions(credentials)) // Validates against OpenSSL's own rules, such as a minimum key size.
  return { credentials, expiresAtMs: identity?.expiresAtMs ?? null, digest }
}

/** Runs `use` on a store, and adds the store's name to any error. */
async function withStore<T>(
  kind: string,
  store: Keystore | null,
  use: (store: Keystore) => Promise<T>,
): Promise<T | undefined> {
  if (store === null) return undefined
  try {
    return await use(store)
  } catch (error) {
    const cause = errnoOf(error) === 'ENOENT' ? 'there is no such file' : tlsCause(error)
    throw new Error(`${cause} (${'path' in store ? `${kind} ${store.path}` : `inline ${kind}`})`, {
      cause: error,
    })
  }
}

async function read(store: Keystore): Promise<Buffer> {
  if ('pem' in store) return Buffer.from(store.pem)
  const stats = await stat(store.path)
  if (!stats.isFile() || stats.size > STORE_BYTES_MAX)
    throw new Error(`expected a regular file of at most ${STORE_BYTES_MAX} bytes`)
  return readFile(store.path)
}

async function pemBlocks(store: Keystore, bytes: Buffer): Promise<string[]> {
  if (JKS_MAGIC.test(bytes.toString('hex', 0, 4)))
    throw new Error('JKS is not supported; convert it with keytool -importkeystore -deststoretype PKCS12')
  const isDer = bytes[0] === DER_SEQUENCE && !bytes.includes('-----BEGIN')
  if (isDer && 'path' in store) {
    const { pkcs12ToPem } = await import('./pkcs12.ts')
    return pkcs12ToPem(bytes, store.password)
  }
  const text = decodeText(bytes)
  const fault = findPemFault(text)
  if (fault !== null) throw new Error(`in line ${fault.line}, ${fault.cause}. ${fault.remedy}`)
  const begunCount = text.split('-----BEGIN').length - 1
  if (begunCount === 0 && /^(fffe|feff)/.test(bytes.toString('hex', 0, 2)))
    throw new Error('it is UTF-16 text without PEM. If it was PKCS#12, copy it again as a binary file')
  const blocks = findPemBlocks(text)
  if (blocks.length < begunCount) throw new Error('a PEM block is incomplete')
  return blocks
}

function certificatesOf(blocks: readonly string[]): X509Certificate[] {
  const found = blocks.filter((block) => block.startsWith('-----BEGIN CERTIFICATE-'))
  if (found.length === 0) throw new Error('found no certificate; expected PEM or PKCS#12')
  return found.map((block) => new X509Certificate(block))
}

function readKey(key: string, passphrase: string): KeyObject {
  try {
    return createPrivateKey({ key, passphrase })
  } catch (error) {
    const algorithm = findLegacyEncryption(key)
    if (algorithm !== null)
      throw new Error(`the private key is encrypted with ${algorithm}, ${LEGACY_KEY_HINT}`, { cause: error })
    // Report any failure on an encrypted key as a wrong password, because OpenSSL's error varies with the garbage that it decrypts.
    throw key.includes('ENCRYPTED')
      ? new Error('ssl.key.password is wrong or missing', { cause: error })
      : error
  }
}

function findLegacyEncryption(key: string): string | null {
  const header = /DEK-Info: (DES-CBC|RC2-[\w-]+|RC4[\w-]*),/.exec(key)?.[1]
  const start = Buffer.from(key.replace(/-----.*-----/g, ''), 'base64').toString('hex', 0, ALGORITHM_END)
  return header ?? Object.entries(LEGACY_ALGORITHMS).find(([, id]) => start.includes(id))?.[0] ?? null
}

function identityOf(blocks: readonly string[], passphrase: string): Identity {
  const certificates = certificatesOf(blocks)
  const keys = blocks.filter((block) => block.includes('PRIVATE KEY-----'))
  if (keys.length !== 1) throw new Error(`found ${keys.length} private keys, expected one`)
  const key = readKey(keys[0]!, passphrase)
  let next = certificates.find((each) => each.checkPrivateKey(key))
  if (next === undefined) throw new Error('the private key does not match the certificate')
  checkValidity(next)
  // Build the chain by following issuers: a keystore lists certificates in any order, and may hold unrelated ones.
  const chain: X509Certificate[] = []
  while (next !== undefined && !chain.includes(next)) {
    const subject: X509Certificate = next
    chain.push(subject)
    next = certificates.find((each) => subject.checkIssued(each))
  }
  return {
    cert: chain.map(String).join(''),
    key: key.export({ type: 'pkcs8', format: 'pem' }),
    expiresAtMs: minOf(chain.map(({ validTo }) => Date.parse(validTo))),
  }
}
