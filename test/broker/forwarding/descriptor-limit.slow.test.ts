/** Real brokers with more forwarded polls than file descriptors. */
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import WebSocket from 'ws'
import { Client, silentLogger } from '../../../src/index.ts'
import { decodeResponse, encodeRequest } from '../../../src/protocol/frame.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

/** Polls a topic over WebSocket until it has a record. */
async function read(address, topic) {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }]
  const body = { replicaId: -1, maxWaitMs: 8000, minBytes: 1, maxBytes: 1000, forgottenTopicsData: [] }
  const poll = Buffer.concat(
    encodeRequest('Fetch', 4, 1, 'page', { ...body, topics: [{ topic, partitions }] }),
  )
  const socket = new WebSocket(`ws://${address}/`, 'kafka')
  onTestFinished(() => socket.terminate())
  await once(socket, 'open')
  const reader = { hasRecord: false, start: () => socket.send(poll) }
  socket.on('message', (frame) => {
    const [{ records }] = decodeResponse('Fetch', 4, frame).body.responses[0].partitions
    if (records?.length > 0) reader.hasRecord = true
    else socket.send(poll)
  })
  return reader
}

it.each([
  ['the forwarding broker', [300, 0, 0]],
  ['the leader', [150, 250, 150]],
])(
  'keeps the reserve of %s under ulimit -n 512, and serves every reader',
  async (_, counts) => {
    const cluster = await ClusterProcesses.start({
      directory: temporaryDirectory('forwarded-ulimit'),
      prefix: ['bash', '-c', 'ulimit -n 512; exec "$@"', 'bash'],
      hasDefaultTimeouts: true,
    })
    onTestFinished(() => cluster.kill())
    const addresses = cluster.bootstrap
    const connect = () => new Client({ bootstrap: addresses, logger: silentLogger })
    await using client = connect()
    await client.admin().createTopics([
      ...['idle', 'live'].map((name) => ({ name, assignments: [[2, 1, 3]] })),
      {
        name: 'orders',
        assignments: [
          [1, 2, 3],
          [2, 3, 1],
        ],
        configs: { 'segment.bytes': 1024 },
      },
    ])
    const readers = { idle: [], live: [] }
    for (const [index, count] of counts.entries())
      for (let at = 0; at < count; at++) {
        const topic = at < count - 20 ? 'idle' : 'live'
        readers[topic].push(await read(addresses[index], topic))
      }
    for (const reader of [...readers.idle, ...readers.live]) reader.start()

    await using late = connect()
    const producer = late.producer({ deliveryTimeoutMs: 20_000 })
    for (let count = 0; count < 60; count++)
      await producer.send({ topic: 'orders', partition: count % 2, value: 'x'.repeat(1000) })
    for (const topic of ['live', 'idle']) {
      await producer.send({ topic, value: 'news' })
      await until(`all readers of ${topic} have it`, () => readers[topic].every(({ hasRecord }) => hasRecord))
    }
    const log = [1, 2, 3].flatMap((nodeId) => cluster.broker(nodeId).log)
    expect(log.filter((line) => /EMFILE|disk is full/.test(line))).toEqual([])
  },
  120_000,
)
