/** One rule holds for every reader of text files: a file gives the clean file's result, or is refused with its line and a remedy. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { SourceFile } from '../../cli/apply/source-file.ts'
import { readCommandConfig } from '../../cli/command-config.ts'
import { securityOptions } from '../../cli/connect-security.ts'
import { readSchemaFile } from '../../cli/schema/schema-file.ts'
import { readSecretFile } from '../../cli/security/secret-input.ts'
import { brokerSources } from '../../cli/server/broker-settings.ts'
import { withoutComments } from '../../src/base/decode-text.ts'
import { toBody } from '../../src/client/schemas/rest-shapes.ts'
import { loadKeystores } from '../../src/env/node/tls/keystores.ts'
import { createAuthority } from '../../src/env/node/tls/local-ca.ts'
import { loadBrokerConfig } from '../../src/index.ts'
import { RegistryInput } from '../../src/services/registry/registry-input.ts'
import { seedFromEnv } from '../support/seed.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const RUNS = { seed: seedFromEnv('text files'), numRuns: 40 }
const path = join(temporaryDirectory('text'), 'file')
const SECRET = 'hunter2'
const { cert } = await createAuthority()
const PEM = `issued by‹c›\n${cert.replace(/\n.{20}/, '$&‹v›')}expires‹c›\n`
const UNDECODABLE = '\u{10ffff}'

/** In each text, ‹c› is a place in a comment, ‹v› in a value, and ‹n› in a key or name. */
const READERS = {
  'a file for apply': {
    text: `# rules‹c›\nacls:\n  - ‹n›user‹n›:‹n› Zo‹n›ë‹n› # by‹c›\n    topic: "${SECRET}‹v›"\n    host: >-\n      ‹n›a\n`,
    read: async () => (await SourceFile.read({}, path)).content,
  },
  'a JSON file for apply': {
    text: `{\n  "acls‹n›"‹n›: [\n‹n›    { "user": ‹n›"Zoë‹v›", "topic": "${SECRET}" }\n  ]\n}\n`,
    read: async () => (await SourceFile.read({}, path)).content,
  },
  "a broker's settings": {
    text: `# node‹c›\nbroker.‹n›rack=zürich‹v›\nnum.part‹n›itions=3‹v› # three‹c›\nssl.key.password=${SECRET}‹v›\\\n  a‹v› #‹v›b\n`,
    read: async () => inspect(loadBrokerConfig(await brokerSources({ config: path }, {})), { depth: 9 }),
  },
  "the properties of Kafka's tools": {
    text: `#‹c›\nbootstrap.servers‹n›=a:1\n‹n›security.protocol‹n›=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=M required \\\n  username="Zoë‹v›" password="${SECRET}‹v›";\n`,
    read: () => readCommandConfig(path),
  },
  "librdkafka's properties": {
    text: `#‹c›\nmetadata.broker.list=a:1\n‹n›security.protocol‹n›=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.user‹n›name=Zoë\nsasl.password=${SECRET}‹v›\n`,
    read: () => readCommandConfig(path),
  },
  'a password': { text: `‹v›${SECRET}‹v›é\n`, read: () => readSecretFile('password', path) },
  'a schema': {
    text: `syntax = "proto3"; // René‹c›\n/* a "‹c›\n*/\noption go_package = "a//${SECRET}‹v›";\nmessage A‹v› {}\n`,
    read: async () => withoutComments(toBody(await readSchemaFile({}, path, {})).schema),
  },
  "the command's PEM file": {
    text: PEM,
    read: async () => (await securityOptions({}, { tlsCa: path }, false)).tls,
  },
  'a truststore': {
    text: PEM,
    read: async () =>
      (await loadKeystores({ keystore: null, truststore: { path, password: '' }, keyPassword: '' }))
        .credentials,
  },
}

const lineEnds = fc.constantFrom('\n', '\r\n')
/** Each encodes a text, and writes invalid bytes in place of `UNDECODABLE`. */
const encoders = fc.oneof(
  fc
    .tuple(fc.constantFrom('', '\ufeff'), fc.integer({ min: 0x80, max: 0xff }))
    .map(([mark, byte]) => (text) => {
      const parts = (mark + text).split(UNDECODABLE).map((part) => Buffer.from(part))
      return Buffer.concat(parts.flatMap((part) => [Buffer.of(byte), part]).slice(1))
    }),
  fc.boolean().map((isBigEndian) => (text) => {
    const bytes = Buffer.from(`\ufeff${text.replaceAll(UNDECODABLE, '\ud800')}`, 'utf16le')
    return isBigEndian ? bytes.swap16() : bytes
  }),
)
const invisible = fc.constantFrom(...'\u00a0\u00ad\u200b\u200d\u200e\u202f\u2060\u3000\ufeff\u{e0041}')

describe.each(Object.entries(READERS))('%s', (_name, { text, read }) => {
  const plain = (marked) => marked.replace(/‹.›/g, '')
  const readBytes = (bytes) => (writeFileSync(path, bytes), read())
  const refusalOf = (bytes) =>
    readBytes(bytes).then(
      () => 'accepted',
      ({ message, advice }) => `${message}. ${advice}`,
    )

  it('gives the clean result in any encoding, with any line ends and with stray bytes in comments', async () => {
    const clean = await readBytes(plain(text))
    const strays = fc.constantFrom('', UNDECODABLE, '\u00a0\u200b')
    await fc.assert(
      fc.property(encoders, lineEnds, strays, async (encode, end, stray) => {
        expect(await readBytes(encode(plain(text.replaceAll('‹c›', stray)).replaceAll('\n', end)))).toEqual(
          clean,
        )
      }),
      RUNS,
    )
  })

  it.each([...text.matchAll(/‹[vn]›/g)].map(({ 0: place, index }) => [index, place]))(
    'is refused with the file, the line and a remedy for a bad character at index %i',
    async (index, place) => {
      const damage = fc.constantFrom(UNDECODABLE, '\0')
      const characters = place === '‹n›' ? fc.oneof(damage, invisible) : damage
      const line = text.slice(0, index).split('\n').length
      await fc.assert(
        fc.property(encoders, lineEnds, characters, async (encode, end, character) => {
          const bytes = encode(
            plain(text.slice(0, index) + character + text.slice(index)).replaceAll('\n', end),
          )
          const refusal = await refusalOf(bytes)
          expect(refusal).toContain(path)
          // For a comment that is part of a continued value, a broker names the setting's first line.
          expect(refusal).toMatch(new RegExp(`line ${line}\\b|:${line - 1}\\)`))
          expect(refusal).toMatch(/Save it as UTF-8|Delete it/)
          expect(refusal).not.toContain(SECRET)
        }),
        { ...RUNS, numRuns: 15 },
      )
    },
  )

  it('is refused in UTF-16 without a byte order mark', async () => {
    for (const bytes of [Buffer.from(plain(text), 'utf16le'), Buffer.from(plain(text), 'utf16le').swap16()])
      expect(await refusalOf(bytes)).toContain('UTF-16 without a byte order mark. Save it as UTF-8')
  })
})

it('a file for apply can name an invisible character by an escape', async () => {
  writeFileSync(path, 'user: "a\\u3000b"')
  expect((await SourceFile.read({}, path)).content).toEqual({ user: 'a\u3000b' })
})

it("the client refuses a schema's undecodable byte, and keeps a U+FFFD that is encoded correctly", () => {
  const schema = '{"type": "string",\n"doc": "\ufffd"}'
  expect(toBody({ schema: Buffer.from(schema) }).schema).toBe(schema)
  expect(() => toBody({ schema: Buffer.from(schema.replace('\ufffd', 'é'), 'latin1') })).toThrow(
    'Cannot read the schema, line 2: it has a character that cannot be decoded. Save it as UTF-8',
  )
})

it('the registry does the same for the body of a request', () => {
  const bodyOf = (text, encoding) => new RegistryInput(new Map(), '', Buffer.from(text, encoding)).body
  expect(bodyOf('{"schema":"\ufffd"}', 'utf8')).toEqual({ schema: '\ufffd' })
  expect(bodyOf('\ufeff{"schema":"é"}', 'utf16le')).toEqual({ schema: 'é' })
  for (const encoding of ['latin1', 'utf16le'])
    expect(() => bodyOf('{"schema":"é"}', encoding)).toThrow(/request body, line 1: .* Save it as UTF-8/)
})
