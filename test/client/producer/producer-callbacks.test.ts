/** A producer that is used from within the functions it was given: by its serializers and its partitioner. */
import { describe, expect, it } from 'vitest'
import type { Producer } from '../../../src/client/producer/producer.ts'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import { decodeUtf8 } from '../../../src/bytes/utf8.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'
import { produced, ScriptedBroker } from '../scripted-broker.ts'

const codecs = new CodecSet()
const textOf = (bytes: Uint8Array | null): string => decodeUtf8(bytes!, 0, bytes!.length)

async function start(optionsFor: (own: () => Producer<string, string>) => ProducerOptions<string, string>) {
  const written: string[] = []
  const broker = new ScriptedBroker({
    Produce: (request) => {
      for (const { partitionData } of request.topicData)
        for (const { records } of partitionData)
          for (const { key, value } of decodeRecords(records as Uint8Array, codecs))
            written.push(`${textOf(key)}=${textOf(value)}`)
      return produced(request)
    },
  })
  await broker.listen()
  const client = broker.client()
  const producer: Producer<string, string> = client.producer(optionsFor(() => producer))
  await broker.settled(producer.send({ topic: 't', key: 'k', value: 'first' })) // its partitions are known from here on
  return { broker, producer, written }
}

describe('A producer that its own callbacks use', () => {
  it('writes what was sent, though its partitioner sends another record', async () => {
    const { broker, producer, written } = await start((own) => ({
      partitioner: (_topic, key) => {
        if (key !== null && textOf(key) === 'outer')
          void own().send({ topic: 't', key: 'inner', value: 'inner' })
        return 0
      },
    }))
    await broker.settled(producer.send({ topic: 't', key: 'outer', value: 'outer' }))
    expect(written.slice(1).sort()).toEqual(['inner=inner', 'outer=outer'])
  })

  it('writes what was sent, though its serializer sends another record', async () => {
    const { broker, producer, written } = await start((own) => ({
      value: {
        serialize: (value) => {
          if (value === 'outer') void own().sendAll([{ topic: 't', key: 'inner', value: 'inner' }])
          return value
        },
      },
    }))
    await broker.settled(producer.send({ topic: 't', key: 'outer', value: 'outer' }))
    expect(written.slice(1).sort()).toEqual(['inner=inner', 'outer=outer'])
  })

  it('sends a record once whose serializer sends others while records wait in line', async () => {
    const { broker, producer, written } = await start((own) => ({
      bufferBytesMax: 1,
      value: {
        serialize: (value) => {
          if (value === 'outer') void own().sendAll([{ topic: 't', key: 'inner', value: 'inner' }])
          return value
        },
      },
    }))
    const before = producer.send({ topic: 't', key: 'k', value: 'takes the room' })
    await broker.settled(Promise.all([before, producer.send({ topic: 't', key: 'outer', value: 'outer' })]))
    await broker.settled(producer.flush())
    expect(written.slice(2)).toEqual(['outer=outer', 'inner=inner'])
  })

  it('fails the record whose serializer aborts the producer', async () => {
    const { broker, producer } = await start((own) => ({
      value: {
        serialize: (value) => {
          if (value === 'last') void own().abort()
          return value
        },
      },
    }))
    const sending = producer.send({ topic: 't', key: 'k', value: 'last' })
    await expect(broker.settled(sending, 5_000)).rejects.toMatchObject({ code: 'CLIENT_CLOSED' })
  })
})
