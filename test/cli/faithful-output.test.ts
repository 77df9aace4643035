/** A script can trust what a command prints, and that exit code 0 means stored. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { runCommand } from '../support/run-command.ts'

const NOW_MS = Date.UTC(2026, 0, 31)
let broker
const millrace = (words, input = '') => runCommand([...words, '-b', broker.bootstrap], input)
beforeAll(async () => void (broker = await startBroker()))
afterAll(() => broker.close())

it('prints different values differently as plain output', async () => {
  const parts = ['\t', '\n', '\\', 't', 'n', '\u0001', 'u0001']
  const values = parts.flatMap((first) => parts.map((second) => `<${first}${second}>`))
  const keys = broker.client().keys()
  await Promise.all(values.map((value, index) => keys.put(`k${index}`, value)))
  const lines = (await millrace(['kv', 'list'])).out.trim().split('\n')
  const printed = lines.map((line) => JSON.parse(`"${line.split('\t').at(-1)}"`))
  expect(printed.toSorted()).toEqual(values.toSorted())
})

it.each([
  [{}, 30, 1],
  [{}, 6, 0],
  [{ 'cleanup.policy': 'compact,delete' }, 30, 1],
  [{ 'retention.ms': '-1' }, 30, 0],
  [{ 'cleanup.policy': 'compact' }, 30, 0],
  [{ 'message.timestamp.type': 'LogAppendTime' }, 30, 0],
  [{ 'retention.share.groups': 'q' }, 30, 0],
])(
  'produce to a topic with %j, of a record that is %i days old, exits with %i',
  async (configs, days, code) => {
    const now = vi.spyOn(Date, 'now').mockReturnValue(NOW_MS)
    onTestFinished(() => now.mockRestore())
    const admin = broker.client().admin()
    const name = `t${(await admin.listTopics()).length}`
    await admin.createTopics([{ name, configs }])
    const line = JSON.stringify({ key: 'k', value: 'v', timestampMs: NOW_MS - days * 86_400_000 })
    const result = await millrace(['produce', name, '--input', 'ndjson'], line)
    expect(result).toMatchObject({
      code,
      err: expect.stringMatching(code === 0 ? /1 record/ : /line 1.*retention.ms=-1/s),
    })
    expect(await admin.listOffsets([{ topic: name, partition: 0, at: 'latest' }])).toMatchObject([
      { offset: 1 - code },
    ])
  },
)
