/** Journal padding needs `File.writeAt` from every layer between the log and the disk, which only a whole broker has. */
import { readdirSync, readFileSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { silentLogger } from '../../src/env/logger.ts'
import { Client } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const PARTITIONS = 8
const ROUNDS = 50

it('pads the journal of a broker process, and restores records from it after a crash', async () => {
  const directory = temporaryDirectory('padding')
  // A checkpoint would sync the segments and remove the journal.
  const settings = { 'log.flush.offset.checkpoint.interval.ms': '600000' }
  const broker = await BrokerProcess.forTest({ directory, settings })
  await using writer = new Client({ bootstrap: broker.bootstrap, logger: silentLogger })
  await writer.admin().createTopics([{ name: 'events', partitions: PARTITIONS }])
  const producer = writer.producer()
  for (let round = 0; round < ROUNDS; round++)
    await producer.sendAll(
      Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'events', partition, value: 'a' })),
    )
  await broker.kill()

  const name = readdirSync(directory).find((each) => each.endsWith('.journal'))!
  const tail = readFileSync(join(directory, name)).subarray(-4096)
  expect(tail.filter((byte) => byte !== 0).length).toBe(0)

  // A power cut may take the end of a segment, which only the journal has synced.
  const segment = join(directory, 'events-0', `${'0'.repeat(20)}.log`)
  truncateSync(segment, readFileSync(segment).length - 100)
  const { bootstrap } = await BrokerProcess.forTest({ directory })
  await using reader = new Client({ bootstrap, logger: silentLogger })
  const found: number[] = []
  for await (const { offset } of reader.consumer({ topics: ['events'], from: 'beginning', untilEnd: true }))
    found.push(offset)
  expect(found).toHaveLength(PARTITIONS * ROUNDS)
})
