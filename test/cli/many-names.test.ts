/** A command with many names asks about them together. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Cluster } from '../../src/testing.ts'
import { recordRequests } from '../support/record-requests.ts'
import { runCommand, type CommandResult } from '../support/run-command.ts'

/** Each names a topic, and a group whose offset in it is the name's index. */
const NAMES = Array.from({ length: 60 }, (_, index) => `name-${index}`)

let cluster: Cluster

beforeAll(async () => {
  cluster = await Cluster.start({ settings: { 'offsets.topic.num.partitions': '3' } })
  await using client = cluster.client()
  const admin = client.admin()
  await admin.createTopics(NAMES.map((name) => ({ name, partitions: 1, replicationFactor: 1 })))
  await Promise.all(
    NAMES.map((topic, offset) => admin.alterGroupOffsets(topic, [{ topic, partition: 0, offset }])),
  )
})

afterAll(() => cluster.close())

async function millrace(...words: string[]): Promise<CommandResult> {
  const sent = recordRequests()
  const result = await runCommand(words, '', { MILLRACE_BOOTSTRAP: cluster.nodes[0]!.bootstrap })
  expect(result).toMatchObject({ code: 0, err: '' })
  expect(sent.length).toBeLessThan(NAMES.length)
  return result
}

describe('a command with many names sends fewer requests than names', () => {
  it('topic describe', async () => {
    const { out } = await millrace('topic', 'describe', ...NAMES, '-o', 'json')

    expect(JSON.parse(out)).toMatchObject(
      NAMES.map((name) => ({ name, partitions: [{ endOffset: 0, lag: 0 }] })),
    )
  })

  it('group describe', async () => {
    const { out } = await millrace('group', 'describe', ...NAMES, '-o', 'json')

    expect(JSON.parse(out)).toMatchObject(
      NAMES.map((topic, committedOffset) => ({
        groupId: topic,
        partitions: [{ topic, committedOffset, endOffset: 0 }],
      })),
    )
  })

  it.each(['group', 'topic'])('%s delete', async (kind) => {
    const { out } = await millrace(kind, 'delete', ...NAMES, '--yes')

    expect(out).toBe(NAMES.map((name) => `Deleted ${kind} ${name}\n`).join(''))
  })
})
