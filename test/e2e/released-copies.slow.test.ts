/** A backup, a bucket and a mirror's ledger of release 0.3.0, continued by this checkout. The tests share the old cluster, in order. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { Client } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { stateCopiers } from '../../src/transfer/state/copiers.ts'
import { FOLLOWED_KINDS } from '../../src/transfer/state/kinds.ts'
import { committed, overridesOf } from '../cli/backup/support.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { LineProcess, run } from '../support/child-process.ts'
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
const BUCKET = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.storage.url': pathToFileURL(temporaryDirectory('bucket')).href,
  'remote.log.upload.max.delay.ms': '1000',
}
const aclOf = (user) => ({
  principal: `User:${user}`,
  operation: 'READ',
  resourceType: 'TOPIC',
  resourceName: 'orders',
})
let main, old, source

async function start(settings = {}) {
  const broker = await startBroker({ settings: { ...AUTHORIZER, ...settings } })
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
  await admin.configureQueue(user, { deadLetterTopic: `dlq.${rate}` })
  await source.keys().put(user, `${rate}`)
  await source.schemas().register(user, { schema: '"string"' })
}

beforeAll(async () => {
  main = await buildPreviousRelease(4)
  old = await BrokerProcess.start({
    main,
    directory: join(root, 'data'),
    settings: { ...AUTHORIZER, ...BUCKET, 'log.retention.ms': '-1' },
  })
  source = new Client({ bootstrap: old.bootstrap })
  await source.admin().createTopics([{ name: 'orders', configs: { 'remote.storage.enable': 'true' } }])
  await source.producer().send({ topic: 'orders', value: 'old', timestamp: 1000 })
  for (const user of ['alice', 'bob']) await provision(user, 1000)
}, 300_000)
afterAll(() => source.close().then(() => old.kill()))

it('restores its backups, and writes one that it reads', async () => {
  const [before, after] = [join(root, 'before'), join(root, 'after')]
  expect(await run(process.execPath, [main, 'backup', before, '-b', old.bootstrap])).toMatchObject({
    code: 0,
  })
  const target = await start()
  expect(await runCommand(['restore', before, '--security', ...target.flags])).toMatchObject({ code: 0 })
  expect(await viewOf(target)).toEqual(await viewOf(source))
  expect(await runCommand(['backup', after, '-b', old.bootstrap])).toMatchObject({ code: 0 })
  expect(await run(process.execPath, [main, 'restore', after, '--verify-only'])).toMatchObject({ code: 0 })
})

it('overwrites and removes what its mirror has copied', async () => {
  const target = await start()
  const mirror = new LineProcess(process.execPath, [
    main,
    'mirror',
    'run',
    'dr',
    '--source',
    old.bootstrap,
    ...target.flags,
  ])
  await expect.poll(() => stateOf(target), { timeout: 45_000, interval: 250 }).toEqual(await stateOf(source))
  await mirror.kill('SIGINT')
  await provision('alice', 2000)
  await source.admin().deleteUser('bob')
  await source.admin().deleteAcls([aclOf('bob')])
  await source.keys().delete('bob')
  await source.schemas().delete('bob')
  const round = { mirror: 'dr', source, target, isSourceMillrace: true, signal: new AbortController().signal }
  for (const copier of stateCopiers({ skip: [], registry: null }))
    expect(await copier.copy(round)).toEqual([])
  expect(await stateOf(target)).toEqual(await stateOf(source))
})

it('restores its bucket, and lifts the retention that the point does not know', async () => {
  const original = await viewOf(source)
  await source.admin().createRestorePoint()
  await old.kill()
  const target = await start(BUCKET)
  expect(await runCommand(['restore', '--from-bucket', ...target.flags])).toMatchObject({ code: 0 })
  expect(await viewOf(target)).toEqual(original)
  expect(await overridesOf(target, 'orders')).toMatchObject({ 'retention.ms': '-1' })
})
