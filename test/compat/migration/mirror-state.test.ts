/** A mirror's positions and state, read from Kafka. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { stateCopiers } from '../../../src/transfer/state/copiers.ts'
import { Client } from '../../../src/index.ts'
import { findHiddenGroups } from '../../../src/mirror/hidden-groups.ts'
import { findActiveGroups, readPositions, writePositions } from '../../../src/mirror/positions.ts'
import { Side } from '../../../src/mirror/side.ts'
import { startBroker } from '../../../src/testing.ts'
import { AUTHORIZER } from '../../broker/authorization/support.ts'
import { overridesOf } from '../../cli/backup/support.ts'
import { kafka3Missing, kafkaMissing, startKafka } from '../kafka/kafka.ts'

const TOPICS = new Set(['orders'])
const PATIENTLY = { timeout: 60_000, interval: 500 }
const at = (offset, metadata = '') => ({ topic: 'orders', partition: 0, offset, metadata })
const acl = (resourceName) => ({
  principal: 'User:alice',
  operation: 'READ',
  resourceType: 'TOPIC',
  resourceName,
})

describe.each([
  ['4.3', kafkaMissing],
  ['3.9', kafka3Missing],
])('Kafka %s', (version, missing) => {
  it.skipIf(missing !== null)('gives a mirror its positions, ACLs, quotas and group configs', async () => {
    const kafka = await startKafka({ version, settings: { ...AUTHORIZER, 'super.users': 'User:ANONYMOUS' } })
    onTestFinished(() => kafka.stop())
    await using broker = await startBroker({ secure: true })
    await using source = new Client({ bootstrap: kafka.bootstrap[0] })
    await using target = broker.client()
    for (const client of [source, target]) {
      await client.admin().createTopics([{ name: 'orders', partitions: 1 }])
      await client.producer().sendAll(Array(9).fill({ topic: 'orders', value: 'v' }))
    }
    const [from, to] = [source.admin(), target.admin()]
    const hasQueues = version === '4.3'
    await from.alterGroupOffsets('billing', [at(5, 'note')])
    await from.createAcls([acl('a'), acl('b')])
    await from.alterQuotas({ user: null }, { producerByteRate: 1e6 })
    await from.setUser('alice', { password: 'alice' })
    const set = { 'share.auto.offset.reset': 'earliest' }
    if (hasQueues) {
      await from.alterConfigs([{ type: 'group', name: 'jobs', set }])
      await expect.poll(() => from.alterQueueOffsets('jobs', [at(3)]), PATIENTLY).toBeUndefined()
    }
    await source
      .consumer({ group: 'reader', topics: ['orders'], from: 'beginning' })
      [Symbol.asyncIterator]()
      .next()
    expect(await findActiveGroups(source, TOPICS, {})).toEqual(['reader'])

    const positions = await readPositions(source, TOPICS, {})
    expect([positions.findings, await writePositions(target, positions, () => 9, {})]).toEqual([[], []])
    expect((await to.listGroupOffsets(['billing']))[0].offsets).toEqual([at(5, 'note')])
    expect((await to.describeQueues(null)).map((one) => one.partitions[0].startOffset)).toEqual(
      hasQueues ? [3] : [],
    )

    const round = {
      mirror: 'm',
      source,
      target,
      isSourceMillrace: false,
      signal: new AbortController().signal,
    }
    const copy = async () => {
      const findings = []
      for (const copier of stateCopiers({ skip: [], registry: null }))
        findings.push(...(await copier.copy(round)))
      return [
        findings.map(({ subject }) => subject),
        (await to.describeAcls()).map((one) => one.resourceName),
      ]
    }
    await expect.poll(copy, PATIENTLY).toEqual([['users'], ['a', 'b']])
    expect(await to.describeQuotas({ user: null })).toEqual(await from.describeQuotas())
    expect(await overridesOf(target, 'jobs', 'group')).toEqual(hasQueues ? set : {})
    await from.deleteAcls([acl('b')])
    if (hasQueues)
      await from.alterConfigs([{ type: 'group', name: 'jobs', set: { 'share.auto.offset.reset': null } }])
    await expect
      .poll(async () => [await copy(), await overridesOf(target, 'jobs', 'group')], PATIENTLY)
      .toEqual([[['users'], ['a']], {}])
  })
})

it.skipIf(kafkaMissing !== null)(
  'learns what Kafka denies to a user without rights on the cluster',
  async () => {
    const kafka = await startKafka({ settings: { ...AUTHORIZER, 'allow.everyone.if.no.acl.found': 'true' } })
    onTestFinished(() => kafka.stop())
    await using source = new Client({ bootstrap: kafka.bootstrap[0], requestTimeoutMs: 10_000 })
    const admin = source.admin()
    await admin.createTopics([{ name: 'orders', partitions: 1 }])
    await admin.alterGroupOffsets('billing', [at(0)], { timeoutMs: 60_000 })
    await admin.createAcls([
      { ...acl('*'), resourceType: 'GROUP' },
      {
        ...acl('kafka-cluster'),
        resourceType: 'CLUSTER',
        principal: 'User:ANONYMOUS',
        operation: 'CLUSTER_ACTION',
      },
    ])
    await expect.poll(() => admin.listGroups(), PATIENTLY).toEqual([])
    await expect(admin.listUsers()).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' })
    const sides = { source: new Side(source), signal: new AbortController().signal }
    expect(await findHiddenGroups(sides)).toMatchObject([{ code: 'groups-hidden', severity: 'error' }])
  },
)
