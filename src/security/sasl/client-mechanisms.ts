/** The client's side of each SASL mechanism. */
import { toBase64 } from '../../base/base64.ts'
import type { Cryptography, HashName } from '../../env/crypto.ts'
import { SaslError, toBytes, toText } from './mechanism.ts'
import { escapeName, parseServerFinal, parseServerFirst } from './messages.ts'
import { deriveKeys, ITERATIONS_MIN, xor } from './scram.ts'

/** Runs one login. `send` transmits a message and returns the broker's reply. @throws {SaslError} */
export type ClientMechanism = (send: (message: Uint8Array) => Promise<Uint8Array>) => Promise<void>

interface Password {
  readonly username: string
  readonly password: string
}

/** The most SCRAM iterations that a client accepts, which limits the work that a broker can demand. */
const ACCEPTED_ITERATIONS_MAX = 1_000_000

/** No channel binding and no authorization ID. */
const GS2_HEADER = 'n,,'

export function plainClient({ username, password }: Password): ClientMechanism {
  return async (send) => {
    await send(toBytes(`\0${username}\0${password}`))
  }
}

export function bearerClient(token: string, extensions: Readonly<Record<string, string>>): ClientMechanism {
  const pairs = Object.entries(extensions).map(([key, value]) => `${key}=${value}\x01`)
  return async (send) => {
    const reply = await send(toBytes(`${GS2_HEADER}\x01auth=Bearer ${token}\x01${pairs.join('')}\x01`))
    if (reply.length === 0) return
    // A non-empty reply describes a failure, and must be acknowledged.
    await send(toBytes('\x01'))
    throw new SaslError('the broker rejected the token')
  }
}

export function scramClient(
  cryptography: Cryptography,
  hash: HashName,
  { username, password }: Password,
  clientNonce: string,
): ClientMechanism {
  return async (send) => {
    const first = `n=${escapeName(username)},r=${clientNonce}`
    const challenge = await send(toBytes(GS2_HEADER + first))
    const { nonce, salt, iterations } = parseServerFirst(challenge)
    if (!nonce.startsWith(clientNonce) || nonce === clientNonce)
      throw new SaslError("the broker's nonce does not extend the client's")
    if (iterations < ITERATIONS_MIN || iterations > ACCEPTED_ITERATIONS_MAX)
      throw new SaslError(
        `the broker's iteration count is ${iterations}, expected ${ITERATIONS_MIN} to ${ACCEPTED_ITERATIONS_MAX}`,
      )
    const saltedPassword = await cryptography.pbkdf2(hash, toBytes(password), salt, iterations)
    const { clientKey, storedKey, serverKey } = await deriveKeys(cryptography, hash, saltedPassword)
    const final = `c=${btoa(GS2_HEADER)},r=${nonce}`
    const transcript = toBytes(`${first},${toText(challenge)},${final}`)
    const proof = xor(clientKey, await cryptography.hmac(hash, storedKey, transcript))
    const signature = parseServerFinal(await send(toBytes(`${final},p=${toBase64(proof)}`)))
    if (!(await cryptography.isEqual(signature, await cryptography.hmac(hash, serverKey, transcript))))
      throw new SaslError("the broker's signature is invalid")
  }
}
