/** Certificates and settings that an editor or a web page has changed, and files that were named by mistake. */
import { truncateSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { afterAll, expect, it } from 'vitest'
import { readCommandConfig } from '../../cli/command-config.ts'
import { securityOptions } from '../../cli/connect-security.ts'
import { readPasswordFromStdin } from '../../cli/security/secret-input.ts'
import { clientOptions, contextOptions } from '../../src/env/node/tls/context.ts'
import { loadKeystores } from '../../src/env/node/tls/keystores.ts'
import { createAuthority, issueCertificate } from '../../src/env/node/tls/local-ca.ts'
import { runCommand } from '../support/run-command.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../support/temp-directory.ts'

const authority = await createAuthority()
const { cert, key } = await issueCertificate(authority, 'CN=client')
afterAll(removeTemporaryDirectories)

function fileOf(content) {
  const path = `${temporaryDirectory('pasted')}/file`
  writeFileSync(path, content)
  return path
}

const utf16 = (text) => Buffer.from(text, 'utf16le')
const tlsOf = async (flags) => (await securityOptions({}, flags, false)).tls
const keystoreOf = (content) =>
  loadKeystores({ keystore: { path: fileOf(content), password: '' }, truststore: null, keyPassword: '' })

it.each([
  ['indented', (text) => text.replace(/^/gm, '    ')],
  ['on one line', (text) => text.replaceAll('\n', ' ')],
  ['with escaped line ends', (text) => text.replaceAll('\n', '\\r\\n')],
  ['with continued lines', (text) => text.replaceAll('\n', ' \\\n')],
  ['with escaped and continued lines', (text) => text.replaceAll('\n', '\\n\\\n')],
  ['with no-break spaces', (text) => text.replace(/^/gm, ' ').replaceAll(' ', '\u00a0')],
  ['in UTF-16', (text) => utf16(`\ufeff${text}`)],
  ['in big-endian UTF-16', (text) => utf16(`\ufeff${text}`).swap16()],
])('PEM %s gives the same as a clean file', async (_, change) => {
  const flagsOf = (save) => ({ tlsCa: save(authority.cert), tlsCert: save(cert), tlsKey: save(key) })

  expect(await tlsOf(flagsOf((text) => fileOf(change(text))))).toEqual(await tlsOf(flagsOf(fileOf)))
  expect((await keystoreOf(change(`${key}\n${cert}`))).credentials).toEqual(
    (await keystoreOf(`${key}\n${cert}`)).credentials,
  )

  const library = { ca: [change(authority.cert)], cert: change(cert), key: change(key) }
  expect(contextOptions(library)).toEqual(contextOptions({ ca: authority.cert, cert, key }))
  expect(clientOptions(library, 'localhost').secureContext).toBeDefined()
})

it('the library refuses a certificate chain that ends within a block', () => {
  expect(() => clientOptions({ cert: cert + authority.cert.slice(0, 200), key }, 'localhost')).toThrow()
})

it('the library refuses a CA with an undecodable byte, which OpenSSL would skip', () => {
  const ca = Buffer.from(authority.cert.replace('\n', '\né'), 'latin1')
  expect(() => contextOptions({ ca })).toThrow('line 2: it has a character that cannot be decoded')
})

it('a file without usable PEM is named as the cause', async () => {
  for (const content of [key, cert.slice(0, 200), cert.replace(/\n.*\n/, '\n')])
    await expect(tlsOf({ tlsCa: fileOf(content) })).rejects.toThrow(/CA file .* no complete certificate/)
  await expect(keystoreOf(utf16('\ufeff0?binary'))).rejects.toThrow('UTF-16')
})

it.each([
  'security.protocol\u00a0=\u00a0SSL',
  '\u00a0\u00a0security.protocol=SSL',
  'security.protocol\u202fSSL',
  '\u200bsecurity.protocol \u00a0= SSL',
])('--command-config with %j is refused, because ignoring it would connect without TLS', async (line) => {
  for (const address of ['bootstrap.servers=a:1', 'metadata.broker.list=a:1'])
    await expect(readCommandConfig(fileOf(`${address}\n${line}\n`))).rejects.toThrow(/line 2: .* invisible/)
})

it('--command-config keeps a no-break space in a password, and refuses a protocol line that it cannot read', async () => {
  const sasl =
    'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=u\nsasl.password=a\u00a0b'
  expect((await readCommandConfig(fileOf(sasl))).password).toBe('a\u00a0b')
  await expect(
    readCommandConfig(fileOf('bootstrap.servers=a:1\nsecurity.protocol\uff1dSSL')),
  ).rejects.toThrow('not ASCII')
})

it('an endless password on stdin is refused', async () => {
  const input = new Readable({ read: () => input.push(Buffer.alloc(2 ** 20, 'a')) })
  await expect(readPasswordFromStdin({ input })).rejects.toThrow('more than 16 MiB')
})

it('an oversized settings file is refused with its limit', async () => {
  const path = fileOf('node.id=1\n')
  truncateSync(path, 2 ** 21)
  expect((await runCommand(['config', 'explain', '--config', path])).err).toContain(
    'larger than the limit of 1048576 bytes',
  )
})
