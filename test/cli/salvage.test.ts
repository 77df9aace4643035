/** `millrace salvage` and `topic elect` on the files of a real broker. */
import { cpSync, readdirSync, readFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path/posix'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { dumpSegmentFile, silentLogger } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { until } from '../support/cluster-processes.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const SEGMENT = `${'0'.repeat(20)}.log`
let directory: string
let broker: Awaited<ReturnType<typeof startBroker>>
let stray: string

const start = (path: string, settings = {}) => startBroker({ directory: path, settings })
const millrace = (...args: string[]) => runCommand(args, '', { MILLRACE_BOOTSTRAP: broker.bootstrap })
const client = () => broker.client({ logger: silentLogger })

async function salvage(...args: string[]) {
  const { code, out, err } = await millrace('salvage', ...args, '-o', 'json')
  expect(code, err).toBe(0)
  return JSON.parse(out)
}

async function read(topic: string) {
  const found = []
  for await (const { offset, value } of client().consumer({
    topics: [topic],
    from: 'beginning',
    untilEnd: true,
  }))
    found.push(`${offset} ${Buffer.from(value).toString()}`)
  return found
}

/** A copy of the stray's segment in which the batch at `offset` has a flipped bit. */
async function damaged(offset: number, byte: number, name = SEGMENT) {
  const path = join(temporaryDirectory('salvage'), name)
  const bytes = readFileSync(join(stray, SEGMENT))
  for await (const item of dumpSegmentFile(join(stray, SEGMENT)))
    if (item.header.baseOffset === offset) bytes[item.position + byte] ^= 4
  writeFileSync(path, bytes)
  return path
}

// Offsets: 0-2 plain, 3 aborted, 4 marker, 5 committed, 6 marker, 7 plain, 8 open.
beforeAll(async () => {
  const source = temporaryDirectory('salvage')
  directory = temporaryDirectory('salvage')
  broker = await start(source)
  await client()
    .admin()
    .createTopics([{ name: 'lost', partitions: 1 }])
  const producer = client().producer({ compression: 'gzip' })
  await producer.sendAll(['a', 'b', 'c'].map((value) => ({ topic: 'lost', value, timestamp: 1000 })))
  const transactional = client().producer({ transactionalId: 'transfers' })
  const send = async (value: string) => {
    const transaction = await transactional.beginTransaction()
    await transaction.send({ topic: 'lost', value })
    return transaction
  }
  await (await send('aborted')).abort()
  await (await send('committed')).commit()
  const ends = () =>
    client()
      .admin()
      .listOffsets([{ topic: 'lost', partition: 0, at: 'latest' }])
  await until('the marker is written', async () => (await ends())[0].offset === 7)
  await producer.send({ topic: 'lost', value: 'd' })
  const open = await send('open')
  const copy = temporaryDirectory('salvage')
  cpSync(join(source, 'lost-0'), join(copy, 'lost-0'), { recursive: true })
  await open.abort()
  await broker.close()

  broker = await start(directory)
  await broker.close()
  renameSync(join(copy, 'lost-0'), join(directory, 'lost-0'))
  broker = await start(directory, { 'log.cleanup.policy': 'compact' })
  stray = join(
    directory,
    readdirSync(directory).find((name) => name.endsWith('-stray')),
  )
})
afterAll(() => broker.close())

it('lists a stray, which health names in a note', async () => {
  expect(await salvage()).toMatchObject([
    { kind: 'stray', topic: 'lost', partition: 0, startOffset: 0, endOffset: 9, path: stray },
  ])
  expect(await millrace('cluster', 'health')).toMatchObject({ code: 0, err: expect.stringContaining(stray) })
})

it('copies committed records to their offsets, after a dry run that writes nothing', async () => {
  const summary = {
    recordCount: 5,
    firstOffset: 0,
    lastOffset: 7,
    oldestMs: 1000,
    abortedCount: 1,
    openCount: 1,
  }
  expect(await salvage(stray)).toMatchObject(summary)
  expect(await salvage(stray, '--topic', 'back', '--dry-run')).toMatchObject(summary)
  expect(await salvage(stray, '--topic', 'back')).toMatchObject(summary)
  expect(await read('back')).toEqual(['0 a', '1 b', '2 c', '5 committed', '7 d'])
  for (const flags of [[], ['--dry-run']])
    expect(await millrace('salvage', stray, '--topic', 'back', ...flags)).toMatchObject({
      code: 1,
      err: expect.stringContaining('exists'),
    })
})

it('takes a range that cuts a compressed batch, and decides its transactions by markers past the range', async () => {
  await salvage(stray, '--topic', 'range', '--from-offset', '1', '--to-offset', '5')
  expect(await read('range')).toEqual(['1 b', '2 c', '5 committed'])
})

it('T6: does not let the next commit decide a transaction whose marker is corrupt', async () => {
  const path = await damaged(4, 65, `${'0'.repeat(20)}-${'9'.padStart(20, '0')}.0.1.corrupt.set-aside`)
  expect(await salvage(path, '--topic', 'marker')).toMatchObject({ faultCount: 1, openCount: 2 })
  expect(await read('marker')).toEqual(['0 a', '1 b', '2 c', '5 committed', '7 d'])

  // Without the next transaction's batch, no new producer epoch shows that the first has ended.
  const bytes = readFileSync(path)
  bytes[bytes.indexOf('committed')] ^= 1
  writeFileSync(path, bytes)
  await salvage(path, '--topic', 'markers')
  expect(await read('markers')).toEqual(['0 a', '1 b', '2 c', '7 d'])
})

it('restores a base offset that has changed, which no checksum covers', async () => {
  await salvage(await damaged(5, 6), '--topic', 'offset')
  expect(await read('offset')).toEqual(['0 a', '1 b', '2 c', '5 committed', '7 d'])
})

it('takes the base offset after damaged bytes from the batches that follow', async () => {
  const path = await damaged(0, 65)
  const bytes = readFileSync(path)
  bytes[12 + bytes.readInt32BE(8) + 6] ^= 1
  writeFileSync(path, bytes)
  await salvage(path, '--topic', 'voted')
  expect(await read('voted')).toEqual(['5 committed', '7 d'])
})

it('refuses what it cannot copy', async () => {
  const journal = join(
    temporaryDirectory('salvage'),
    `${'0'.repeat(20)}-${'0'.repeat(20)}.-1.1.torn.set-aside`,
  )
  writeFileSync(journal, 'x')
  for (const [code, text, ...args] of [
    [2, 'no path', '--topic', 'none'],
    [2, 'part of the journal', journal],
    [2, 'several directories', stray, journal],
    [2, 'is below', stray, '--from-offset', '2', '--to-offset', '1'],
    [5, 'no such file', join(directory, 'missing')],
    [5, 'no .log files', directory],
    [1, 'Choose a new name', stray, '--topic', 'voted'],
    [1, 'no committed records', stray, '--topic', 'none', '--from-offset', '8'],
  ])
    expect(await millrace('salvage', ...args)).toMatchObject({ code, err: expect.stringContaining(text) })
})

it('topic elect fails if a partition has no leader afterwards', async () => {
  await client()
    .admin()
    .createTopics([{ name: 'corrupt', partitions: 1 }])
  await client().producer().send({ topic: 'corrupt', key: 'k', value: 'x' })
  await broker.close()
  truncateSync(join(directory, 'corrupt-0', SEGMENT), 10)
  broker = await start(directory)
  expect((await salvage()).map(({ kind }) => kind).sort()).toEqual(['quarantined', 'stray'])
  expect((await millrace('topic', 'elect', 'corrupt')).code).toBe(1)
  expect((await millrace('topic', 'elect', 'corrupt', '--unclean', '--yes')).code).toBe(0)
})
