/** OAuth tokens from a mock provider on loopback, and scoped tokens, on a real broker. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { decodeJwt, SignJWT, UnsecuredJWT } from 'jose'
import { expect, it, onTestFinished, vi } from 'vitest'
import { verifyScopedToken } from '../../../src/security/jwt.ts'
import { TokenVerifier } from '../../../src/broker/authentication/token-verifier.ts'
import { flagsOf } from '../../../src/broker/config/broker-config.ts'
import { createToken, loadBrokerConfig, silentLogger } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { bearer, saslBroker, SECRET } from './support.ts'
import { OAuth2Server } from '../../support/identity-provider.ts'

const denied = (cause) => ({ code: 'SASL_AUTHENTICATION_FAILED', message: expect.stringContaining(cause) })
const PAST = 1
const FUTURE = 2 ** 32

async function provider() {
  const server = new OAuth2Server()
  const { keys } = server.issuer
  await keys.generate('ES256', { kid: 'first' })
  await server.start(0, '127.0.0.1')
  onTestFinished(() => server.stop())
  const settings = {
    'sasl.oauthbearer.jwks.endpoint.url': `http://127.0.0.1:${server.address().port}/jwks`,
    'sasl.oauthbearer.expected.issuer': server.issuer.url,
    'sasl.oauthbearer.expected.audience': 'other,kafka',
  }
  const mint = (claims = {}, kid = 'first') =>
    server.issuer.buildToken({
      kid,
      scopesOrTransform: (_, payload) => Object.assign(payload, { sub: 'app', aud: 'kafka' }, claims),
    })
  return { keys, settings, mint }
}

it('checks the claims of OAuth tokens and follows a key rotation', async () => {
  const { keys, settings, mint } = await provider()
  const { login } = await saslBroker(settings)
  await login({ ...bearer(mint), extensions: { tenant: 'a' } })
  for (const [claims, cause] of [
    [{ exp: PAST }, 'has expired'],
    [{ exp: undefined }, 'exp claim'],
    [{ nbf: FUTURE }, 'nbf claim'],
    [{ iss: 'another' }, 'iss claim'],
    [{ aud: 'another' }, 'aud claim'],
    [{ sub: 7 }, 'sub claim'],
  ])
    await expect(login(bearer(await mint(claims)))).rejects.toMatchObject(denied(cause))
  for (const token of ['garbage', new UnsecuredJWT({ sub: 'app' }).encode()])
    await expect(login(bearer(token))).rejects.toMatchObject(denied('supported signature'))
  await keys.generate('RS256', { kid: 'second' })
  await login(bearer(await mint({}, 'second')))
})

it('reads keys from a file, and lets clients retry until it exists', async () => {
  const { keys, settings, mint } = await provider()
  const file = join(temporaryDirectory('jwks'), 'keys.json')
  const { login } = await saslBroker({
    ...settings,
    'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(file).href,
  })
  await expect(login(bearer(mint), { bootstrapTimeoutMs: 0 })).rejects.toMatchObject({ retriable: true })
  writeFileSync(file, JSON.stringify({ keys: keys.toJSON() }))
  await login(bearer(mint))
})

it('drops withdrawn keys at the refresh, but keeps cached keys during an outage', async () => {
  const { keys, settings, mint } = await provider()
  let nowMs = 0
  const clock = {
    wallTimeMs: () => decodeJwt(old).exp * 1000 - 1000,
    monotonicMs: () => nowMs,
    after: (_, task) => task(),
  }
  const readUrl = vi.fn(async () => JSON.stringify({ keys: keys.toJSON() }))
  const verifier = new TokenVerifier(
    { clock, logger: silentLogger, readUrl },
    loadBrokerConfig({ flags: flagsOf(settings) }),
  )
  const old = await mint()
  await verifier.verify(old)
  await keys.generate('ES256', { kid: 'first' })
  await verifier.verify(old)
  expect(readUrl).toHaveBeenCalledOnce()
  nowMs += 3_600_000
  await expect(verifier.verify(old)).rejects.toThrow('trusted key')
  nowMs += 3_600_000
  readUrl.mockRejectedValue(new Error('offline'))
  expect((await verifier.verify(await mint())).principal).toEqual({ name: 'app' })
})

it('accepts scoped tokens of each configured secret, and no token without a valid scope', async () => {
  const { login } = await saslBroker({ 'sasl.token.secrets': `new-${SECRET},${SECRET}` })
  const create = (secret) => bearer(() => createToken({ secret, user: 'page', topics: ['t'] }))
  await login(create(SECRET))
  await login(create(`new-${SECRET}`))
  await expect(login(create(`wrong-${SECRET}`))).rejects.toMatchObject(denied('trusted key'))
  const { exp } = decodeJwt(await create(SECRET).token())
  const scope = { topics: ['t'], groups: [], operations: ['READ'] }
  const sign = (claims) =>
    new SignJWT({ sub: 'page', aud: 'millrace', exp, millrace: scope, ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .sign(Buffer.from(SECRET))
  const withoutGroups = await sign({ millrace: { topics: ['t'], operations: ['READ'] } })
  await login(bearer(withoutGroups))
  expect((await verifyScopedToken(withoutGroups, [SECRET], exp * 1000 - 1000)).principal.scope).toEqual(scope)
  for (const [claims, cause] of [
    [{ exp: PAST }, 'has expired'],
    [{ millrace: { ...scope, groups: null } }, 'groups must be'],
    [{ exp: exp + 90_000 }, '24 hours'],
    [{ millrace: undefined }, 'scope is missing'],
    [{ millrace: { ...scope, topics: '*' } }, 'topics must be'],
    [{ millrace: { ...scope, partitions: [0] } }, 'unknown field'],
  ])
    await expect(login(bearer(await sign(claims)))).rejects.toMatchObject(denied(cause))
})

it('stops at once if the token function reports a permanent failure', async () => {
  const { login } = await saslBroker()
  const token = vi.fn().mockRejectedValue(Object.assign(new Error('signed out'), { retriable: false }))
  await expect(login(bearer(token))).rejects.toMatchObject(denied('signed out'))
  expect(token).toHaveBeenCalledOnce()
})
