/** Every API, version and kind of ACL, against the recorded decisions of Kafka (test/compat/authorizer.test.ts). */
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { clientApiList } from '../../../src/protocol/apis.ts'
import { startSecured } from './support.ts'
import { casesFor, GOLDEN, GRANTS, walk } from './walk.ts'

it('walks every API but those of the login and those that Kafka lacks', () => {
  const walked = Object.keys(casesFor({})).map((title) => title.split(' ')[0])
  const missing = clientApiList
    .filter(({ key, name }) => key < 1000 && !walked.includes(name))
    .map(({ name }) => name)
  expect(missing).toEqual(['SaslHandshake', 'SaslAuthenticate'])
})

it.each(['tcp', 'websocket', 'forwarded'])(
  'decides as Kafka’s StandardAuthorizer: %s',
  { timeout: 240_000 },
  async (route) => {
    const settings = { 'auto.create.topics.enable': 'true' }
    const { cluster, connect } = await startSecured({ users: Object.keys(GRANTS), settings })
    const results = await walk({
      connect: (user, id) => connect(user, route === 'forwarded' ? (id % 3) + 1 : id, route),
      pause: (ms) => cluster.pass(ms),
    })
    expect(results).toEqual(JSON.parse(readFileSync(GOLDEN, 'utf8')))
    const forwarded = cluster.hosts.map(({ broker }) =>
      Number(/^millrace_\w*forwarded\w* (\d+)/m.exec(broker.metrics())[1]),
    )
    if (route === 'forwarded') expect(Math.max(...forwarded)).toBeGreaterThan(2000)
  },
)
