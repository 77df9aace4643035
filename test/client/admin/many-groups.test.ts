/** Calls about many groups share their requests, and each group still gets its own result. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/client-error.ts'
import { ReadyLink } from '../../../src/client/cluster/broker-link.ts'
import { silentLogger, type Admin, type Client } from '../../../src/index.ts'
import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { Cluster } from '../../../src/testing.ts'
import { recordRequests } from '../../support/record-requests.ts'

const GROUP_COUNT = 200

let cluster: Cluster
let client: Client
let admin: Admin
let groupIds: string[]

beforeAll(async () => {
  cluster = await Cluster.start({ settings: { 'offsets.topic.num.partitions': '6' } })
  client = cluster.client({ logger: silentLogger })
  admin = client.admin()
  await admin.createTopics([{ name: 'events', partitions: 1 }])
  groupIds = await createGroups('kept')
})

afterAll(async () => {
  await client.close()
  await cluster.close()
})

/** Each group's offset is its index. */
async function createGroups(prefix: string, count = GROUP_COUNT): Promise<string[]> {
  const ids = Array.from({ length: count }, (_, index) => `${prefix}-${index}`)
  await Promise.all(
    ids.map((id, offset) => admin.alterGroupOffsets(id, [{ topic: 'events', partition: 0, offset }])),
  )
  return ids
}

/** Passes the first response of this API through `change`. */
function changeFirstResponse(changedApi: string, change: (response: never) => unknown): void {
  const request = Reflect.get(ReadyLink.prototype, 'request') as (...parameters: unknown[]) => Promise<never>
  let isChanged = false
  const spy = vi.spyOn(ReadyLink.prototype, 'request').mockImplementation(async function (
    this: ReadyLink,
    api,
    ...rest
  ) {
    const response = await request.call(this, api, ...rest)
    if (api !== changedApi || isChanged) return response
    isChanged = true
    return change(response) as never
  })
  onTestFinished(() => spy.mockRestore())
}

async function expectOwnOffsets(): Promise<void> {
  const listed = await admin.listGroupOffsets(groupIds)
  expect(listed.map(({ offsets }) => offsets[0]!.offset)).toEqual([...groupIds.keys()])
}

describe('a call about many groups', () => {
  it('describes them with fewer requests than groups, and names the coordinator of each', async () => {
    const coordinators = new Map(
      (await admin.listGroups()).map((group) => [group.groupId, group.coordinator]),
    )
    const sent = recordRequests()

    const described = await admin.describeGroups(groupIds)

    expect(described).toMatchObject(
      groupIds.map((groupId) => ({ groupId, coordinator: coordinators.get(groupId) })),
    )
    expect(sent.length).toBeLessThan(GROUP_COUNT)
  })

  it('lists their offsets with fewer requests than half the groups', async () => {
    const sent = recordRequests()

    await expectOwnOffsets()

    expect(sent.length).toBeLessThan(GROUP_COUNT / 2)
  })

  it('deletes them with fewer requests than half the groups, and reports only the one that fails', async () => {
    const ids = await createGroups('deleted')
    const sent = recordRequests()

    const deleting = admin.deleteGroups(ids.toSpliced(5, 0, 'absent'))

    await expect(deleting).rejects.toMatchObject({
      code: 'GROUP_ID_NOT_FOUND',
      failures: [{ item: 'absent' }],
    })
    expect(sent.length).toBeLessThan(GROUP_COUNT / 2)
    expect(await admin.listGroups()).toHaveLength(GROUP_COUNT)
  })

  it('counts the groups of a deletion whose response was lost as deleted', async () => {
    const ids = await createGroups('lost', 20)
    changeFirstResponse('DeleteGroups', () => {
      throw new ClientError('CLIENT_TIMED_OUT', 'The response was lost', { retriable: true })
    })

    await admin.deleteGroups(ids)

    expect(await admin.listGroups()).toHaveLength(GROUP_COUNT)
  })

  it.each([
    ['OffsetFetch', 'groups', 'NOT_COORDINATOR'],
    ['FindCoordinator', 'coordinators', 'COORDINATOR_NOT_AVAILABLE'],
  ] as const)('asks again for the groups that %s refuses for now', async (api, field, error) => {
    changeFirstResponse(api, (response: Record<string, object[]>) => ({
      ...response,
      [field]: response[field]!.map((result) => ({ ...result, errorCode: errorCode(error) })),
    }))

    await expectOwnOffsets()
  })

  it.each([
    ['OffsetFetch', 7],
    ['FindCoordinator', 3],
  ])('asks for each group separately if %s has only version %i', async (oldApi, last) => {
    const version = Reflect.get(ReadyLink.prototype, 'version')
    const spy = vi.spyOn(ReadyLink.prototype, 'version').mockImplementation(function (
      this: ReadyLink,
      api,
      versionMax,
    ) {
      return version.call(this, api, api === oldApi ? last : versionMax)
    })
    onTestFinished(() => spy.mockRestore())

    await expectOwnOffsets()
  })
})

describe('describeReplicas()', () => {
  it('downloads only the partitions that it describes', async () => {
    const listed: string[] = []
    changeFirstResponse('DescribeLogDirs', (response: ResponseOf<'DescribeLogDirs'>) => {
      for (const { name } of response.results[0]!.topics) listed.push(name)
      return response
    })

    const replicas = await admin.describeReplicas(await admin.describeTopics(['events']))

    expect(listed).toEqual(['events'])
    expect(replicas.map(({ sizeBytes }) => sizeBytes)).not.toContain(null)
  })
})

describe('destroy() among many groups', () => {
  it('takes fewer requests than groups, and keeps the topics that others use', async () => {
    const jobs = client.jobs('emails')
    await jobs.configure()
    await admin.alterGroupOffsets(groupIds.at(-1)!, [{ topic: 'emails', partition: 0, offset: 0 }])
    for (const name of ['first', 'second'])
      await admin.createQueue(name, { deadLetterTopic: 'emails-dead-letters' })
    const sent = recordRequests()

    const { keptTopics } = await jobs.destroy()

    expect(keptTopics.map(({ topic }) => topic)).toEqual(['emails', 'emails-dead-letters'])
    expect(sent.length).toBeLessThan(GROUP_COUNT)
    expect(sent.filter((api) => api === 'DescribeConfigs')).toHaveLength(1)
  })
})
