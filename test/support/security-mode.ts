/**
 * A process-wide switch for `npm run chaos -- --secure`. Once it is on, clusters of processes use SASL_SSL and ACLs, and
 * the shared load generators log in.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { adminOptions } from '../../src/node/test-security.ts'
import type { RawClient } from './raw-client.ts'
import { secureSetup } from './secure-setup.ts'

/** TLS hides the subprotocol from the proxies, so they recognize a node by the order of suites in its ClientHello. */
const NODE_SUITES = 'TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256'
const NODE_SUITE_BYTES = '\x13\x01\x13\x02\x13\x03'

/** kafkajs's own provider turns a connection lost during login into a fatal error. This one leaves it retriable. */
function plainProvider(username: string, password: string) {
  const message = Buffer.from(`\0${username}\0${password}`)
  const length = Buffer.alloc(4)
  length.writeInt32BE(message.length)
  const request = { encode: () => Buffer.concat([length, message]) }
  return ({ saslAuthenticate }) => ({ authenticate: () => saslAuthenticate({ request }) })
}

async function createMode(directory: string) {
  const setup = await secureSetup(directory)
  const { ca, caFile, username, password } = setup
  return {
    settings: { ...setup.settings, 'ssl.cipher.suites': NODE_SUITES },
    peerSignature: NODE_SUITE_BYTES,
    tls: { ca },
    client: adminOptions(setup),
    kafkajs: {
      ssl: { ca },
      sasl: { mechanism: 'plain', authenticationProvider: plainProvider(username, password) },
    },
    librdkafka: {
      'security.protocol': 'SASL_SSL',
      'ssl.ca.location': caFile,
      'sasl.mechanism': 'SCRAM-SHA-512',
      'sasl.username': username,
      'sasl.password': password,
    },
    logIn: async (client: RawClient) => {
      await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
      await client.call('SaslAuthenticate', 1, { authBytes: Buffer.from(`\0${username}\0${password}`) })
    },
  }
}

export let securityMode: Awaited<ReturnType<typeof createMode>> | undefined

export async function enableSecurityMode(): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-certificates-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  securityMode = await createMode(directory)
}
