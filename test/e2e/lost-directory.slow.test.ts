/**
 * Somebody takes away the data directory of a running broker and starts another one there, as one does on a laptop to begin anew. The
 * old broker still has its files open, and by name it would find those of the new one. It must stop, and touch none of them.
 */
import { renameSync } from 'node:fs'
import { expect, it } from 'vitest'
import { silentLogger } from '../../src/env/logger.ts'
import { Client, verifyDataDirectory } from '../../src/index.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const TOPIC = 'begun-anew'
const RECORDS = 100

const write = async (client: Client, name: string, count: number): Promise<void> => {
  await using producer = client.producer({ deliveryTimeoutMs: 2_000, lineTimeoutMs: 2_000 })
  const values = Array.from({ length: count }, (_, index) => `${name} ${index}`)
  await producer.sendAll(values.map((value) => ({ topic: TOPIC, partition: 0, value })))
}

it.each([
  ['has files open', 1],
  ['has opened no file yet', 0],
])(
  'ST-14: a broker whose directory is taken away, and that %s in it, leaves those of its heir alone',
  async (_which, count) => {
    const directory = temporaryDirectory('lost')
    const old = await BrokerProcess.forTest({ directory })
    await using oldClient = new Client({ bootstrap: old.bootstrap, logger: silentLogger })
    await oldClient.admin().createTopics([{ name: TOPIC, partitions: 1 }])
    await write(oldClient, 'old', count)

    renameSync(directory, `${directory}-old`) // As good as removed, and not half of it.
    const heir = await BrokerProcess.forTest({ directory })
    await using client = new Client({ bootstrap: heir.bootstrap })
    await client.admin().createTopics([{ name: TOPIC, partitions: 1 }])
    await write(client, 'heir', RECORDS)
    // What this makes of it does not matter; the log that it would find by name is the heir's.
    await write(oldClient, 'old', RECORDS).catch(() => undefined)

    expect(await old.exited).toMatchObject({ code: 1 })
    expect(old.log.join('\n')).toContain(`error: Cannot use ${directory}: it was re`)

    await heir.kill()
    await heir.restart()
    const values: string[] = []
    const consumer = client.consumer({ topics: [TOPIC], from: 'beginning', untilEnd: true })
    for await (const { value } of consumer) values.push(Buffer.from(value!).toString())
    expect(values).toEqual(Array.from({ length: RECORDS }, (_, index) => `heir ${index}`))
    await heir.stop()
    for await (const { faults } of verifyDataDirectory(directory)) expect(faults).toEqual([])
  },
)
