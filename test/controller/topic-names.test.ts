/** Names that a new topic cannot have, and existing topics that have them. */
import { describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { newPartitionRecord } from '../../src/controller/placement.ts'
import { TopicNames } from '../../src/controller/topic-names.ts'
import { deleteTopics } from '../../src/controller/topics.ts'
import { ImageBuilder } from '../../src/metadata/image-builder.ts'
import { decodeMetadataRecord, encodeMetadataRecord } from '../../src/metadata/records.ts'
import { isInternalTopic } from '../../src/metadata/topic-name.ts'
import { create, nameOf, startController, topicRequest } from './support.ts'

const TOPIC_ID = 'AQIDBAUGBwgJCgsMDQ4PEA'
const INVALID = 'INVALID_TOPIC_EXCEPTION'

/** The image after replaying the record of a topic that an earlier release created. */
async function imageWith(name) {
  const { image } = (await startController()).controller
  const builder = new ImageBuilder(image)
  builder.replay({ kind: 'topic', name, topicId: TOPIC_ID })
  builder.replay(decodeMetadataRecord(encodeMetadataRecord(newPartitionRecord(image, TOPIC_ID, 0, [1]))))
  return builder.finish(image.endOffset + 2, 1).image
}

function remove(image, topics) {
  const context = { image, settings: { cluster: { deleteTopicEnable: true } } }
  return deleteTopics.decide({ topics, topicNames: [], timeoutMs: 1000 }, context)
}

describe('reserved topic names', () => {
  it.each(['__share_group_state', '__consumer.offsets', '..cluster.metadata'])(
    'rejects a user topic named %s',
    async (name) => {
      const { controller } = await startController()
      expect(await create(controller, [topicRequest(name), topicRequest('__mine')])).toEqual({
        [name]: INVALID,
        __mine: 'NONE',
      })
    },
  )

  it('creates the offsets topic only if retention cannot delete offsets', async () => {
    const { controller } = await startController()
    const attempt = (policy) =>
      create(controller, [topicRequest('__consumer_offsets', { configs: { 'cleanup.policy': policy } })])
    expect(await attempt('compact,delete')).toEqual({ __consumer_offsets: INVALID })
    expect(await attempt('compact')).toEqual({ __consumer_offsets: 'NONE' })
  })

  it.each(['__share_group_state', '__consumer.offsets'])(
    'keeps an existing %s as an ordinary topic',
    async (name) => {
      const image = await imageWith(name)
      expect(isInternalTopic(name)).toBe(false)
      expect(() => new TopicNames(image, false).check(name)).toThrow('already exists')
      expect(() => new TopicNames(image, false).check('__consumer_offsets')).not.toThrow()
      expect(remove(image, [{ name, topicId: ZERO_UUID }]).records).toEqual([
        { kind: 'removeTopic', topicId: TOPIC_ID },
      ])
    },
  )
})

it.each([
  [true, INVALID],
  [false, 'NONE'],
])('if ignoring case is %s, a name that differs only in case gets %s', async (isCaseInsensitive, error) => {
  const { controller } = await startController({ isCaseInsensitive })
  await create(controller, [topicRequest('orders')])
  const topics = ['Orders', 'Users', 'users', '__Cluster_Metadata'].map((name) => topicRequest(name))
  expect(await create(controller, topics)).toEqual({
    Orders: error,
    Users: 'NONE',
    users: error,
    __Cluster_Metadata: error,
  })
})

it('does not delete a topic that one request lists both by name and by ID', async () => {
  const { records, response } = remove(await imageWith('t'), [
    { name: 't', topicId: ZERO_UUID },
    { name: null, topicId: TOPIC_ID },
  ])
  expect(records).toEqual([])
  expect(response.responses.map(({ errorCode }) => nameOf(errorCode))).toEqual(['INVALID_REQUEST'])
})
