/** SCRAM against its published test vector, tampered exchanges, and seeded fuzzing of every SASL parser. */
import { readdirSync, readFileSync } from 'node:fs'
import { expect, it, vi } from 'vitest'
import { scramServer } from '../../../src/broker/authentication/scram-server.ts'
import { cryptographyOf } from '../../../src/env/crypto.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import { scramClient } from '../../../src/security/sasl/client-mechanisms.ts'
import { fromBase64, SaslError, toBytes, toText } from '../../../src/security/sasl/mechanism.ts'
import * as messages from '../../../src/security/sasl/messages.ts'
import { deriveKeys, SCRAM } from '../../../src/security/sasl/scram.ts'

// RFC 7677, section 3.
const CLIENT_NONCE = 'rOprNGfwEbeRWgbNEkqO'
const SERVER_NONCE = '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0'
const SALT = 'W22ZaJ0SNY7soEsUEjb6gQ=='
const EXCHANGE = [
  `n,,n=user,r=${CLIENT_NONCE}`,
  `r=${CLIENT_NONCE}${SERVER_NONCE},s=${SALT},i=4096`,
  `c=biws,r=${CLIENT_NONCE}${SERVER_NONCE},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`,
  'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
]

const cryptography = cryptographyOf({})
const salt = fromBase64(SALT)
const keys = await deriveKeys(
  cryptography,
  'SHA-256',
  await cryptography.pbkdf2('SHA-256', toBytes('pencil'), salt, 4096),
)

async function serve(first, final, nonce = SERVER_NONCE) {
  const store = { find: async () => ({ salt, iterations: 4096, ...keys }) }
  const challenge = await scramServer(cryptography, store, SCRAM['SCRAM-SHA-256'], nonce)(toBytes(first))
  return [toText(challenge.reply), toText((await challenge.next(toBytes(final))).reply)]
}

async function login(...replies) {
  const sent = []
  await scramClient(
    cryptography,
    'SHA-256',
    { username: 'user', password: 'pencil' },
    CLIENT_NONCE,
  )(async (message) => {
    sent.push(toText(message))
    return toBytes(replies.shift())
  })
  return sent
}

it('reproduces the SCRAM-SHA-256 test vector on both sides', async () => {
  expect(await serve(EXCHANGE[0], EXCHANGE[2])).toEqual([EXCHANGE[1], EXCHANGE[3]])
  expect(await login(EXCHANGE[1], EXCHANGE[3])).toEqual([EXCHANGE[0], EXCHANGE[2]])
})

it('A1: the broker rejects a replayed or altered SCRAM exchange (X7)', async () => {
  const [first, , final] = EXCHANGE
  await expect(serve(first, final, 'fresh')).rejects.toThrow('nonce')
  await expect(serve(first, final.replace(',r=', ',r=x'))).rejects.toThrow('nonce')
  await expect(serve(first.replace('n', 'y'), final)).rejects.toThrow('channel binding')
  await expect(serve(first.replace('n', 'p=tls-unique'), final)).rejects.toThrow('channel binding')
  await expect(serve(first, final.replace('p=d', 'p=e'))).rejects.toThrow('invalid user name or password')
})

it('X7: the client rejects a broker that weakens SCRAM or lacks the credential', async () => {
  const [, challenge, , signature] = EXCHANGE
  for (const count of ['1', '2000000000'])
    await expect(login(challenge.replace('4096', count))).rejects.toThrow('iteration count')
  await expect(login(challenge.replace('r=r', 'r=x'))).rejects.toThrow('nonce')
  await expect(login(challenge, signature.replace('6', '7'))).rejects.toThrow('signature')
})

it('X8: secrets of any length are compared by the platform, never by an operator', async () => {
  const verify = vi.spyOn(crypto.subtle, 'verify')
  for (const guess of ['', 's', 'xecret', 'secrex', 'secret\0', 'secret'])
    expect(await cryptography.isEqual(toBytes(guess), toBytes('secret'))).toBe(guess === 'secret')
  expect(verify).toHaveBeenCalledTimes(6)
  const secret = String.raw`\b(password|proof|signature|storedKey|clientKey|serverKey|secret)\b`
  const comparison = new RegExp(
    String.raw`${secret} [!=]== (?!''|undefined)|[!=]== [\w.]*${secret}|\.(every|equals|compare)\(`,
  )
  for (const directory of ['src/broker/authentication', 'src/security/sasl'])
    for (const file of readdirSync(directory))
      expect(readFileSync(`${directory}/${file}`, 'utf8'), file).not.toMatch(comparison)
})

it.each([
  ['parsePlain', 'user\0user\0pencil'],
  ['parseBearer', 'n,a=user,\x01auth=Bearer a.b.c\x01key=value\x01\x01'],
  ['parseClientFirst', 'n,a=u=2C,n=u=2C,r=nonce,x=y'],
  ['parseServerFirst', EXCHANGE[1]],
  ['parseClientFinal', EXCHANGE[2]],
  ['parseServerFinal', EXCHANGE[3]],
])('%s throws only SaslError for mutated input, and never quotes it', (name, valid) => {
  const random = new Prng(process.env.SEED ?? 1, name)
  const outcomes = new Set()
  for (let round = 0; round < 3000; round++) {
    const bytes = [...toBytes(valid)]
    for (let edits = random.below(3); edits >= 0; edits--) {
      const byte = random.pick([...toBytes('\0\x01,= a'), random.below(256)])
      const count = random.chance(0.005) ? 30_000 : random.below(3)
      bytes.splice(random.below(bytes.length + 1), random.pick([0, 1, 1, 200]), ...Array(count).fill(byte))
    }
    try {
      messages[name](Uint8Array.from(bytes))
      outcomes.add('accepted')
    } catch (error) {
      if (!(error instanceof SaslError)) throw error
      outcomes.add(error.message)
    }
  }
  expect(outcomes).toContain('accepted')
  expect(outcomes.size).toBeGreaterThan(2)
  expect(outcomes.size).toBeLessThan(8)
})
