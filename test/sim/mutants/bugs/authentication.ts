/** Mutants of SASL authentication on the broker and in the client. */
import type { PlantedBug } from '../planted-bug.ts'

const GATE = 'src/broker/authentication/sasl-gate.ts'
const SCRAM = 'src/broker/authentication/scram-server.ts'

/** The test's name begins with the invariant that it checks. */
function caughtBy(name: string, file = 'test/sim/scenarios/broker/authentication.test.ts') {
  return { breaks: [name.slice(0, 2)], scenarios: [], catcher: { test: { file, name } } }
}

export const AUTHENTICATION_BUGS: readonly PlantedBug[] = [
  {
    id: 'sasl-request-before-login',
    file: GATE,
    find: 'apiKey === apis.ApiVersions.key',
    replace: 'apiKey !== apis.SaslHandshake.key',
    what: 'any request is served before the handshake',
    ...caughtBy('A1: serves no request before'),
  },
  {
    id: 'sasl-session-never-expires',
    file: GATE,
    find: 'if (this.#isExpired())',
    replace: 'if (false)',
    what: 'an expired session is still served',
    ...caughtBy('A1: ends a session that is not renewed'),
  },
  {
    id: 'sasl-poll-outlives-token',
    file: GATE,
    find: 'principal.scope !== undefined) this.#setTimer',
    replace: 'false) this.#setTimer',
    what: 'a connection stays open after its scoped token expires',
    ...caughtBy('A1: closes a connection when its scoped token expires'),
  },
  {
    id: 'sasl-user-changes',
    file: GATE,
    find: 'this.#principal.name !== principal.name',
    replace: 'false',
    what: 're-authentication may change the user',
    ...caughtBy('A2: rejects another user'),
  },
  {
    id: 'sasl-no-size-limit',
    file: GATE,
    find: 'messageBytesMax: authenticator.settings.saslMessageBytesMax',
    replace: '',
    what: 'large requests are read before authentication',
    ...caughtBy('A3: bounds the time'),
  },
  {
    id: 'sasl-nonce-unchecked',
    file: SCRAM,
    find: 'final.nonce !== nonce',
    replace: 'false',
    what: 'the final SCRAM message may carry another nonce',
    ...caughtBy('A1: the broker rejects a replayed', 'test/security/sasl/mechanisms.test.ts'),
  },
  {
    id: 'sasl-client-interleaves',
    file: 'src/client/cluster/sasl-login.ts',
    find: 'channel.hold() await',
    replace: 'await',
    what: 'the client sends requests during re-authentication',
    ...caughtBy('A1: re-authenticates under load'),
  },
]
