/** This checkout backs up a cluster of the last release. stored-data.slow.test.ts opens the copies that releases wrote themselves. */
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { FOLLOWED_KINDS } from '../../src/transfer/state/kinds.ts'
import { committed } from '../cli/backup/support.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { run } from '../support/child-process.ts'
import { buildPreviousRelease } from '../support/previous-release.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const root = temporaryDirectory('released-copies')
const AUTHORIZER = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}
const aclOf = (user) => ({
  principal: `User:${user}`,
  operation: 'READ',
  resourceType: 'TOPIC',
  resourceName: 'orders',
})
let main, old, source

async function start() {
  const broker = await startBroker({ settings: AUTHORIZER })
  const client = broker.client()
  onTestFinished(() => client.close().then(() => broker.close()))
  return Object.assign(client, { flags: ['-b', broker.bootstrap] })
}

const stateOf = (client) =>
  Promise.all(
    FOLLOWED_KINDS.map(async (kind) =>
      (await kind.list(client, {}))
        .map((item) => `${kind.idOf(item)} ${kind.digestOf(item)} ${item.isDeleted}`)
        .sort(),
    ),
  )
const viewOf = async (client) => [await stateOf(client), await committed(client, 'orders')]

async function provision(user, rate) {
  const admin = source.admin()
  await admin.setUser(user, { password: `${rate}` })
  await admin.createAcls([aclOf(user)])
  await admin.alterQuotas({ user }, { producerByteRate: rate })
  const set = { 'errors.deadletterqueue.topic.name': `dlq.${rate}` }
  await admin.alterConfigs([{ type: 'group', name: user, set }])
  await source.keys().put(user, `${rate}`)
  await source.schemas().register(user, { schema: '"string"' })
}

beforeAll(async () => {
  main = await buildPreviousRelease()
  old = await BrokerProcess.start({
    main,
    directory: join(root, 'data'),
    settings: AUTHORIZER,
  })
  source = new Client({ bootstrap: old.bootstrap })
  await source.admin().createTopics([{ name: 'orders' }])
  await source.producer().send({ topic: 'orders', value: 'old' })
  for (const user of ['alice', 'bob']) await provision(user, 1000)
}, 300_000)
afterAll(() => source.close().then(() => old.kill()))

it('writes a backup that restores whole, and that the last release reads', async () => {
  const backup = join(root, 'backup')
  expect(await runCommand(['backup', backup, '-b', old.bootstrap])).toMatchObject({ code: 0 })
  expect(await run(process.execPath, [main, 'restore', backup, '--verify-only'])).toMatchObject({ code: 0 })
  const target = await start()
  expect(await runCommand(['restore', backup, '--security', ...target.flags])).toMatchObject({ code: 0 })
  expect(await viewOf(target)).toEqual(await viewOf(source))
})
