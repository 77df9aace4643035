import { expect, it } from 'vitest'
import { RejectError } from '../../../src/index.ts'
import { until } from '../../support/cluster-processes.ts'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const { millrace } = broker
const json = async (line) => JSON.parse((await millrace(`${line} -o json`)).out)

/** Rejects the first `count` records of a topic. */
async function reject(group, topic, count) {
  const queue = broker.client.queue({ group, topics: [topic] })
  let settledCount = 0
  const onSettled = () => ++settledCount === count && void queue.close()
  await queue.run(() => Promise.reject(new RejectError('no\u001b[2J')), {
    onSettled,
    onError: () => undefined,
  })
}

it('configures a queue, shows and redrives its dead letters, resets it and deletes it', async () => {
  const topic = await broker.createTopic([{ value: 'one' }, { value: 'two\u001b[2J' }])
  const dead = await broker.createTopic()
  await millrace(
    `queue configure jobs --from beginning --retry-backoff 2s --delivery-limit 3 --dead-letter-topic ${dead}`,
  )
  await reject('jobs', topic, 2)
  await until('both are dead-lettered', async () => (await json('queue list'))[0].depth === 0)
  expect(await json('queue list')).toEqual([
    { groupId: 'jobs', state: 'Empty', workers: 0, depth: 0, inFlight: 0, delayed: 0, deadLetters: 2 },
  ])
  expect(await json('queue describe jobs')).toMatchObject([
    { settings: { retryBackoffMs: 2000, deliveryLimit: 3 } },
  ])
  expect((await millrace('queue describe jobs -o table')).out).toContain('2 dead letters')
  expect(await json('queue dead-letters jobs -n 1')).toMatchObject([
    { value: 'one', origin: { topic, offset: 0 }, error: 'no\u001b[2J', id: '0:0' },
  ])
  const table = (await millrace('queue dead-letters jobs -o table')).out
  expect(table).toMatch(/^0:1 .* no\S+\[2J /m)
  expect([table.includes('two'), table.includes('\u001b')]).toEqual([true, false])

  expect((await millrace('queue redrive jobs --only 0:1')).out).toBe('Redrove 1 dead letter of queue jobs\n')
  expect((await millrace('queue redrive jobs --only 0:1')).err).toContain('Cannot find dead letter 0:1')
  expect((await millrace('queue redrive jobs --only 1')).err).toContain('expected partition:offset')
  expect(await json('queue dead-letters jobs')).toMatchObject([{ value: 'one' }])
  expect((await millrace('queue discard jobs')).out).toBe('Discarded 1 dead letter of queue jobs\n')
  expect(await json('queue list')).toMatchObject([{ depth: 1, deadLetters: 0 }])

  expect(await json('queue seek jobs --to-earliest --dry-run')).toMatchObject([
    { currentOffset: 2, newOffset: 0 },
  ])
  expect(await json('group describe jobs')).toMatchObject([{ kind: 'share', totalLag: 1 }])
  await millrace('queue seek jobs --to-earliest')
  expect(await json('queue list')).toMatchObject([{ depth: 3 }])
  expect(await json('group list --kind share')).toMatchObject([{ groupId: 'jobs' }])
  expect((await millrace('group seek jobs --to-latest')).err).toContain('millrace queue seek')
  expect((await millrace('queue describe job')).err).toContain('Did you mean jobs?')
  expect((await millrace('queue delete jobs')).out).toBe('Deleted queue jobs\n')
  expect(await json('queue list')).toEqual([])
  await millrace(`queue seek jobs --create --topic ${topic} --to-earliest`)
  expect(await json('queue list')).toMatchObject([{ depth: 3 }])
})

it('warns of a missing dead-letter topic', async () => {
  const topic = await broker.createTopic([{ value: 'kept' }])
  expect((await millrace('queue configure stuck --from beginning --dead-letter-topic absent')).err).toContain(
    'does not exist',
  )
  await reject('stuck', topic, 1)
  await until('the warning appears', async () =>
    (await millrace('queue list')).err.includes('cannot dead-letter'),
  )
  expect(await json('cluster health')).toMatchObject({
    status: 'degraded',
    findings: [{ name: 'dead-letter-failure' }],
  })
})

it('explains wrong arguments', async () => {
  const topic = await broker.createTopic()
  await broker.client.admin().alterGroupOffsets('readers', [{ topic, partition: 0, offset: 0 }])
  expect((await millrace('queue delete readers')).err).toContain('it is a classic group')
  expect((await millrace('queue configure jobs')).err).toContain('no setting was given')
  expect((await millrace('queue configure jobs --delivery-limit 1')).err).toContain(
    'share.delivery.count.limit',
  )
  expect((await millrace('queue seek jobs')).err).toContain('exactly one target')
})
