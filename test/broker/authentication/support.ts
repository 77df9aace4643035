/** A real broker with a SASL listener, and clients that are closed when the test ends. */
import { onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'

export const SECRET = 'a-token-secret-of-at-least-32-characters'
export const PASSWORD_MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

export const SASL_SETTINGS = {
  'listener.security.protocol.map': 'ANY:SASL_PLAINTEXT',
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER',
  'sasl.bootstrap.users': 'admin="admin-password" bob="bob-password"',
  'sasl.token.secrets': SECRET,
}

export function credentials(mechanism, username = 'admin', password = `${username}-password`) {
  return { mechanism, username, password }
}

export function bearer(token) {
  return { mechanism: 'OAUTHBEARER', token }
}

export function clientOf(bootstrap, sasl, options = {}) {
  const client = new Client({ bootstrap, sasl, logger: silentLogger, ...options })
  onTestFinished(() => client.close())
  return client
}

export async function saslBroker(settings = {}) {
  const broker = await startBroker({
    settings: { ...SASL_SETTINGS, 'connection.failed.authentication.delay.ms': 0, ...settings },
  })
  onTestFinished(() => broker.close())
  const login = (sasl, options?) => clientOf(broker.bootstrap, sasl, options).connect()
  return { broker, login, admin: broker.client().admin() }
}
