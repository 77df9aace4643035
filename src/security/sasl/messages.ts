/**
 * Parsers for the messages of PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628). Their input is
 * unauthenticated: each runs in linear time and throws only `SaslError`. As in Kafka, SASLprep is not applied.
 */
import { checkAuthorizationId, fromBase64, SaslError, toText } from './mechanism.ts'

export function parsePlain(message: Uint8Array): { user: string; password: string } {
  const [authorizationId = '', user = '', password = '', extra] = toText(message).split('\0', 4)
  if (user === '' || password === '' || extra !== undefined) throw malformed('PLAIN')
  checkAuthorizationId(authorizationId, user)
  return { user, password }
}

export function parseBearer(message: Uint8Array): { authorizationId: string; token: string } {
  const { authorizationId, body } = splitGs2Header(toText(message), 'OAUTHBEARER')
  const values = body.split('\x01').filter((pair) => pair.startsWith('auth='))
  const token = /^auth=Bearer +([\w.~+/-]+=*)$/i.exec(values[0] ?? '')?.[1]
  const isFramed = body.startsWith('\x01') && body.endsWith('\x01\x01')
  if (!isFramed || values.length !== 1 || token === undefined) throw malformed('OAUTHBEARER')
  return { authorizationId, token }
}

export interface ScramClientFirst {
  readonly header: string
  /** The message without its header. */
  readonly body: string
  readonly user: string
  readonly nonce: string
}

export function parseClientFirst(message: Uint8Array): ScramClientFirst {
  const { header, authorizationId, body } = splitGs2Header(toText(message), 'SCRAM')
  const [name, nonce, ...extensions] = body.split(',')
  const user = unescapeName(attribute('n', name))
  checkAuthorizationId(authorizationId, user)
  if (extensions.includes('tokenauth=true')) throw new SaslError('delegation tokens are not supported', user)
  return { header, body, user, nonce: attribute('r', nonce) }
}

export function parseServerFirst(message: Uint8Array): {
  nonce: string
  salt: Uint8Array
  iterations: number
} {
  const [nonce, salt, count] = toText(message).split(',', 3)
  const iterations = attribute('i', count)
  if (!/^\d{1,10}$/.test(iterations)) throw malformed('SCRAM')
  return {
    nonce: attribute('r', nonce),
    salt: fromBase64(attribute('s', salt)),
    iterations: Number(iterations),
  }
}

export interface ScramClientFinal {
  /** The header of the client's first message, which the client repeats here. */
  readonly header: string
  readonly nonce: string
  readonly proof: Uint8Array
  readonly withoutProof: string
}

export function parseClientFinal(message: Uint8Array): ScramClientFinal {
  const fields = toText(message).split(',')
  const proof = fromBase64(attribute('p', fields.pop()))
  return {
    header: toText(fromBase64(attribute('c', fields[0]))),
    nonce: attribute('r', fields[1]),
    proof,
    withoutProof: fields.join(','),
  }
}

/** Returns the server's signature. */
export function parseServerFinal(message: Uint8Array): Uint8Array {
  const text = toText(message)
  if (text.startsWith('e=')) throw new SaslError('the broker rejected the credentials')
  return fromBase64(attribute('v', text.split(',', 1)[0]))
}

export function escapeName(name: string): string {
  return name.replaceAll('=', '=3D').replaceAll(',', '=2C')
}

function unescapeName(text: string): string {
  if (/=(?!2C|3D)/.test(text) || text.includes('\0'))
    throw new SaslError('the user name is not correctly escaped')
  return text.replaceAll('=2C', ',').replaceAll('=3D', '=')
}

/**
 * Splits off the GS2 header. Its flag `y` is accepted: it means that the client supports channel binding but was not offered it,
 * which is true here.
 */
function splitGs2Header(
  text: string,
  mechanism: string,
): { header: string; authorizationId: string; body: string } {
  if (text.startsWith('p=')) throw new SaslError('channel binding is not supported')
  const match = /^[ny],(?:a=([^,]*))?,/.exec(text)
  if (match === null) throw malformed(mechanism)
  const [header, authorizationId = ''] = match
  return { header, authorizationId: unescapeName(authorizationId), body: text.slice(header.length) }
}

function attribute(name: string, field = ''): string {
  if (!field.startsWith(`${name}=`) || field.length === 2) throw malformed('SCRAM')
  return field.slice(2)
}

function malformed(mechanism: string): SaslError {
  return new SaslError(`malformed ${mechanism} message`)
}
