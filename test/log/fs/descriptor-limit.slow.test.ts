/** A real broker process with more partitions than file descriptors. */
import { expect, it } from 'vitest'
import { Client } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const PARTITIONS = 300

it('ST-9: serves 300 partitions under ulimit -n 256, also after kill -9', async () => {
  const options = {
    directory: temporaryDirectory('ulimit'),
    prefix: ['bash', '-c', 'ulimit -n 256; exec "$@"', 'bash'],
  }
  const sent = []
  for (const round of [0, 1]) {
    const broker = await BrokerProcess.forTest(options)
    {
      await using writer = new Client({ bootstrap: broker.bootstrap, requestTimeoutMs: 100_000 })
      await writer
        .admin()
        .createTopics([{ name: 'wide', partitions: PARTITIONS }], { ifNotExists: true, timeoutMs: 200_000 })
      await using producer = writer.producer()
      const values = Array.from({ length: PARTITIONS }, (_, partition) => `${partition}@${round}`)
      await Promise.all(values.map((value, partition) => producer.send({ topic: 'wide', partition, value })))
      sent.push(...values)

      await using reader = new Client({ bootstrap: broker.bootstrap, requestTimeoutMs: 100_000 })
      await using consumer = reader.consumer({ topics: ['wide'], from: 'beginning' })
      const received = []
      for await (const { partition, offset, value } of consumer) {
        expect(String(value)).toBe(`${partition}@${offset}`)
        if (received.push(String(value)) === sent.length) break
      }
      expect(received.sort()).toEqual(sent.sort())
    }
    expect(broker.log.filter((line) => line.includes('EMFILE'))).toEqual([])
    await broker.kill()
  }
}, 400_000)
