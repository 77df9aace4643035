/** Queues through time, copies and concurrent creation (docs/development/jobs-design.md). */
import { describe, expect, it } from 'vitest'
import { DAY_MS, QueueWorld } from '../../../support/queue-world.ts'

const NO_COPY = [{ type: 'group', name: 'q', set: { 'errors.deadletterqueue.copy.record.enable': false } }]
const numbered = (count) => Array.from({ length: count }, (_, at) => `job ${at}`)

describe('a redrive', () => {
  it('J4: repeats no handled dead letter after other offsets have expired', async () => {
    const world = await QueueWorld.start({
      settings: { 'offsets.retention.minutes': '10080', 'offsets.retention.check.interval.ms': '500' },
    })
    const { admin } = world
    await world.send(['paid', 'fraud'])
    await world.work(2000, { isBad: () => true })
    await world.run(admin.redriveDeadLetters('q', { limit: 1 }))
    await world.run(admin.discardDeadLetters('q'))
    await world.run(admin.alterGroupOffsets('reader', [{ topic: 'q-dead-letters', partition: 0, offset: 1 }]))
    await world.leap(8 * DAY_MS)
    await world.pass(2000)
    const groups = async () => (await world.run(admin.listGroups())).map(({ groupId }) => groupId).sort()
    expect(await groups()).toEqual(['q', 'q.millrace-redrive'])
    expect(await world.run(admin.redriveDeadLetters('q'))).toBe(0)
    await world.run(admin.deleteTopics(['q-dead-letters']))
    await world.pass(2000)
    expect(await groups()).toEqual(['q'])
  })

  async function failWithoutCopy({ isLegacy = false } = {}) {
    const world = await QueueWorld.start()
    await world.run(world.admin.alterConfigs(NO_COPY))
    await world.send(numbered(20))
    await world.work(2000, { isBad: (value) => !isLegacy && value === 'job 8' })
    const origin = { topic: 'q', partition: '0', offset: '8', group: 'q' }
    const headers = Object.entries(origin).map(([name, value]) => [`__dlq.errors.${name}`, value])
    if (isLegacy) await world.send([{ topic: 'q-dead-letters', value: null, headers }])
    return world
  }

  it.each([false, true])(
    'J5: refuses a reference that a restore has renumbered; from 0.4.0: %s',
    async (isLegacy) => {
      const world = await failWithoutCopy({ isLegacy })
      await world.run(world.admin.deleteRecords([{ topic: 'q', partition: 0, before: 5 }]))
      await world.moveByBackup()
      await world.restore({ resume: true })
      await expect(world.run(world.admin.redriveDeadLetters('q'))).rejects.toThrow('may be another job')
      expect(await world.describe()).toMatchObject({ depth: 0, deadLetters: 1 })
    },
  )

  it.each([false, true])(
    'follows a reference whose offset a restore has kept; from 0.4.0: %s',
    async (isLegacy) => {
      const world = await failWithoutCopy({ isLegacy })
      await world.moveByBackup()
      await world.run(world.admin.redriveDeadLetters('q'))
      expect(await world.work()).toEqual(['job 8'])
    },
  )

  it('J5: sends the copy of an empty job, and not the record at its offset in a new topic', async () => {
    const world = await QueueWorld.start()
    await world.send([{ value: null }])
    await world.work(2000, { isBad: () => true })
    await world.run(world.admin.deleteTopics(['q']))
    await world.run(world.admin.createQueue('q', { partitions: 1 }))
    await world.run(world.newClient().producer().send({ topic: 'q', value: 'other' }))
    await world.run(world.newClient().admin().redriveDeadLetters('q'))
    expect(await world.work(2000, { client: world.newClient() })).toEqual(['other', null])
  })
})

describe('createQueue', () => {
  it('J6: lets no default replace what a simultaneous call gives', async () => {
    const world = await QueueWorld.start()
    const [web, worker] = [world.newClient().admin(), world.newClient().admin()]
    const given = { deliveryLimit: 2, retryBackoffMs: 60_000, deadLetterTopic: 'failed' }
    for (let index = 0; index < 12; index++) {
      const name = `charges-${index}`
      await world.run(web.createTopics([{ name, partitions: 1 }]))
      const later = world.mirrors.sleep(index).then(() => web.createQueue(name))
      await world.run(Promise.all([worker.createQueue(name, { ...given, deduplicationWindowMs: 7 }), later]))
      expect(await world.run(web.describeQueues([name]))).toMatchObject([{ settings: given }])
      const keys = ['deduplication.window.ms']
      const [{ configs }] = await world.run(web.describeConfigs([{ type: 'topic', name }], { keys }))
      expect(configs[0].value).toBe('7')
    }
  })

  it('adds no dead-letter topic to a queue that was created without one', async () => {
    const world = await QueueWorld.start({ queue: { deadLetterTopic: null } })
    expect(await world.run(world.admin.createQueue('q'))).toMatchObject({ deadLetterTopic: '' })
  })

  it('tiers the dead letters of a tiered queue, also if it is tiered later', async () => {
    const topicConfigs = { 'remote.storage.enable': true, 'local.retention.ms': 5000 }
    const world = await QueueWorld.start({ hasBuckets: true })
    const tiering = async (queue) => {
      const resource = { type: 'topic', name: `${queue}-dead-letters` }
      const [{ configs }] = await world.run(world.admin.describeConfigs([resource]))
      return [...Object.keys(topicConfigs), 'retention.ms'].map(
        (key) => configs.find(({ name }) => name === key).value,
      )
    }
    expect(await tiering('q')).toEqual(['false', '-2', '-1'])
    for (const queue of ['new', 'q']) {
      await world.run(world.admin.createQueue(queue, { topicConfigs }))
      expect(await tiering(queue)).toEqual(['true', '5000', '-1'])
    }
  })
})
