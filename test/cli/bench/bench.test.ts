/** `millrace bench` against an embedded broker. Paced tests need the built metronome thread: see test/e2e/bench-command.slow.test.ts. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { renderHtml } from '../../../cli/bench/bench-html.ts'
import { BenchTopic } from '../../../cli/bench/bench-topic.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { useBroker } from '../embedded.ts'

const broker = useBroker()
const topicNames = async () => (await broker.client.admin().listTopics()).map(({ name }) => name)

async function bench(line) {
  const { code, out, err } = await broker.millrace(`bench ${line} --warm-up 0ms -q -o json`)
  expect(code, err).toBe(0)
  return JSON.parse(out)
}

it('produces and consumes on a topic of its own, and deletes only that', async () => {
  await broker.createTopic()
  const before = await topicNames()

  const { results, topic } = await bench('produce consume -n 1001 -s 100 -p 4 --producers 3 --consumers 5')

  expect(topic).toMatchObject({ partitions: 4, replicationFactor: 1, isCreated: true })
  expect(results).toMatchObject([
    { test: 'produce', records: 1001, bytes: 100_100, p99Ms: expect.any(Number) },
    { test: 'consume', records: 1001, bytes: 100_100, p99Ms: null },
  ])
  expect(await topicNames()).toEqual(before)
})

it('writes the requested keys, sizes and JSON values', async () => {
  await bench('produce -t kept --keep -n 200 -s 300 --keys 7 -z lz4 -p 3')

  const records = await broker.read('kept')

  expect(records).toHaveLength(200)
  expect(new Set(records.map(({ key }) => key)).size).toBe(7)
  expect(new Set(records.map(({ key, partition }) => `${key} ${partition}`)).size).toBe(7)
  expect(records.every(({ value }) => value.length === 300 && JSON.parse(value).length > 0)).toBe(true)
})

it('spreads records without keys evenly', async () => {
  await bench('produce -t even --keep -n 12 -p 4 -s 0')
  expect((await broker.read('even')).map(({ partition }) => partition).join('')).toBe('000111222333')
})

it('reads an existing topic that ends in a transaction marker, and leaves it unchanged', async () => {
  const topic = await broker.createTopic([], 2)
  const producer = broker.client.producer({ transactionalId: 'bench-test' })
  await producer.transaction((transaction) => transaction.send({ topic, partition: 0, value: 'abc' }))
  await producer.transaction((transaction) => transaction.send({ topic, partition: 0, value: 'de' }))
  await producer.close()

  const { results } = await bench(`consume -t ${topic} --groups 2`)

  expect(results).toMatchObject([{ records: 4, bytes: 10 }])
  expect(await broker.read(topic)).toHaveLength(2)
  expect(await broker.client.admin().listGroups()).toEqual([])
})

it('deletes its topic after a failure', async () => {
  const before = await topicNames()
  const { code, err } = await broker.millrace('bench produce -n 1 -s 2MiB')
  expect({ code, err }).toMatchObject({ code: 1, err: expect.stringMatching(/error: Cannot/) })
  expect(await topicNames()).toEqual(before)
})

it('leaves a topic that was recreated under its name', async () => {
  const admin = broker.client.admin()
  const topic = await BenchTopic.open(broker.client, { topic: 'taken' }, { brokerCount: 1 })
  await admin.deleteTopics(['taken'])
  await admin.createTopics([{ name: 'taken' }])

  await expect(topic.deleteIfCreated()).rejects.toThrow('another client recreated it')

  expect(await topicNames()).toContain('taken')
})

it('writes an HTML report in which the text of users stays text', async () => {
  const path = join(temporaryDirectory('bench-html'), 'report.html')
  const report = await bench(`produce consume -n 200 --html ${path}`)

  const html = readFileSync(path, 'utf8')
  const marked = renderHtml({ ...report, topic: { ...report.topic, configs: { a: '<b>"&' } } }, [])

  expect(html).toContain(report.topic.name)
  expect(html.match(/<svg /g)).toHaveLength(2)
  expect(html).not.toMatch(/NaN|Infinity|undefined|<script/)
  expect(marked).toContain('a=&lt;b>&quot;&amp;')
})

it.each([
  ['bench fast', 2, 'Allowed choices are produce, consume, end-to-end'],
  ['bench --rate 0', 2, 'at least 1'],
  ['bench -d 0s', 2, 'at least 1ms'],
  ['bench -s 1GiB', 2, 'a size from 0 to 16MiB'],
  ['bench --brokers 2', 2, 'it requires --local'],
  ['bench --local -b localhost:1', 2, 'cannot be used with'],
  ['bench --rate 5 --in-flight 1MiB', 2, 'Cannot use --in-flight with --rate'],
  ['bench --groups 1000 --consumers 3', 2, 'the limit is 2000'],
  ['bench --html missing/report.html', 5, 'no such directory'],
  ['bench --html .', 2, 'expected a file name'],
  ['bench -t EXISTING', 2, 'they would append records to it'],
  ['bench produce -t EXISTING -p 3', 2, 'Cannot use --partitions'],
  ['bench consume -t EXISTING', 1, 'is empty'],
])('rejects `%s`', async (line, code, message) => {
  const topic = await broker.createTopic()
  expect(await broker.millrace(line.replace('EXISTING', topic))).toMatchObject({
    code,
    out: '',
    err: expect.stringContaining(message),
  })
  expect(await broker.read(topic)).toEqual([])
})
