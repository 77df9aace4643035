/** The console's searches. */
import { crc32 } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { findKeyPartitions } from '../../../src/console/records/key-partitions.ts'
import { integerOf } from '../../../src/console/records/keys.ts'
import { locate, readPage } from '../../../src/console/records/record-page.ts'
import { matcherOf, searchOf } from '../../../src/console/records/search.ts'
import { Client, keyPartitioner } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'

const { signal } = new AbortController()
const hex = (text) => Buffer.from(text, 'hex')

async function connect() {
  const broker = await startBroker()
  const client = new Client({ bootstrap: broker.url })
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return client
}

it.each([
  ['a.b', '1', '{"a":{"b":1.0}}', true],
  ['a.b', '1', '{"a":{"b":12}}', false],
  ['a.b', 'x', '{"a.b":"x"}', true],
  ['$.items.sku', 'y', '{"items":[{"sku":"x"},{"sku":"y"}]}', true],
  ['items[0].sku', 'y', '{"items":[{"sku":"x"},{"sku":"y"}]}', false],
  ['tags', 'b', '{"tags":["a","b"]}', true],
  ['a', 'null', '{"a":null}', true],
  ['a', '', '{"a":{}}', true],
  ['constructor', '', '{}', false],
  ['id', '12345678901234567891', '{"s":"\\"1","id":12345678901234567891}', true],
  ['id', '12345678901234567891', '{"id":12345678901234567890}', false],
  ['a', '1', '{"a":1', false],
])('field %s = %j in %s matches: %s', (name, text, value, expected) => {
  expect(matcherOf(searchOf('field', name, text, 'auto'))({ value: Buffer.from(value) })).toBe(expected)
})

it('a typed key stands for text and integers, unless its format is chosen', () => {
  const keysOf = (text, format) =>
    searchOf('key', '', text, format).keys.map((key) => Buffer.from(key).toString('hex'))
  expect(keysOf('-2', 'auto')).toEqual(['2d32', 'fffffffe', 'fffffffffffffffe'])
  expect(keysOf('2147483648', 'integer')).toEqual(['0000000080000000'])
  expect(keysOf('ff 00', 'hex')).toEqual(['ff00'])
  expect(() => keysOf('9223372036854775808', 'integer')).toThrow('at most 64 bits')
  expect(() => keysOf('f', 'hex')).toThrow('pairs of hexadecimal digits')
  expect(['auto', 'integer'].map((format) => integerOf(hex('61626364'), format))).toEqual([null, 0x61626364n])
})

it('a key is looked for in one partition only while a known partitioner explains the sample', async () => {
  const client = await connect()
  const murmur2 = (key, count) => keyPartitioner('', key, count)
  const fill = (topic, count, partitionOf, recordCount = 200) =>
    client.producer().sendAll(
      Array.from({ length: recordCount }, (_, index) => {
        const key = Buffer.from(`key-${index}`)
        return { topic, key, value: '', partition: partitionOf(key, count, index) }
      }),
    )
  const key = Buffer.from('foobar')
  const find = (topic, count = 5) =>
    findKeyPartitions(client, { topic, partitions: [...Array(count).keys()] }, [key], signal)
  await client
    .admin()
    .createTopics(['java', 'c', 'go', 'custom', 'few'].map((name) => ({ name, partitions: 5 })))
  await fill('java', 5, murmur2)
  await fill('c', 5, (bytes, count) => crc32(bytes) % count)
  const fnv = (bytes) =>
    bytes.reduce((hash, byte) => BigInt.asIntN(32, (hash ^ BigInt(byte)) * 16777619n), 2166136261n)
  await fill('go', 5, (bytes, count) => Math.abs(Number(fnv(bytes)) % count))
  await fill('custom', 5, (_key, count, index) => index % count)
  await fill('few', 5, murmur2, 3)
  expect(await find('java')).toEqual({ partitioner: 'murmur2', partitions: [murmur2(key, 5)] })
  expect(await find('c')).toEqual({ partitioner: 'CRC-32', partitions: [crc32(key) % 5] })
  expect(await find('go')).toEqual({ partitioner: 'FNV-1a', partitions: [Math.abs((0xbf9cf968 | 0) % 5)] })
  expect([await find('custom'), await find('few')]).toEqual([null, null])

  await client.admin().createPartitions([{ name: 'java', count: 10 }])
  await fill('java', 10, murmur2)
  expect(await find('java', 10)).toBeNull()
})

it('a field is found in values that have a schema, among others that only look so', async () => {
  const client = await connect()
  await client.admin().createTopics([{ name: 't', partitions: 1 }])
  const schema = JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'id', type: 'int' }] })
  const id = await client.schemas().register('t-value', { type: 'AVRO', schema })
  const header = `00${id.toString(16).padStart(8, '0')}`
  const values = [hex(`${header}0c`), hex(`${header}0e`), hex(header), hex('000000ffff0e'), '{"id":7}', null]
  await client.producer().sendAll(values.map((value) => ({ topic: 't', value })))
  const selection = {
    topic: 't',
    partitions: [0],
    search: searchOf('field', 'id', '7', 'auto'),
    isolation: 'read_uncommitted',
  }
  const { positions } = await locate(client, selection, { offset: 0 }, signal)
  const { records } = await readPage(client, selection, positions, { signal, onProgress: () => undefined })
  expect(records.map(({ offset }) => offset)).toEqual([1, 4])
})
