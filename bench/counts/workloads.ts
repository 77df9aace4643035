/**
 * What is counted: rounds of work on a simulated cluster of three brokers. A round handles one record or offset for each partition,
 * and ends before the next begins. Only public API that the previous release also has is used, so that both can be counted.
 */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Testing from '../../src/testing.ts'
import type { World } from '../../src/testing.ts'

export const WORKLOADS = ['produce', 'replication', 'fetch', 'commit'] as const
export type WorkloadName = (typeof WORKLOADS)[number]

export type Round = () => Promise<unknown>

const VALUE = new Uint8Array(1024)

/** Starts a simulation with the modules of a built checkout. */
export async function simulateCheckout(root: string): Promise<World> {
  const url = pathToFileURL(join(root, 'dist/src/testing.js')).href
  const { simulate } = (await import(url)) as typeof Testing
  return simulate({ seed: 1, brokers: 3, limitMs: 3_600_000, stallMs: Infinity })
}

/** Creates the workload's topic and its client, on a machine named after it. Call it inside `world.run`. */
export async function prepareWorkload(world: World, name: WorkloadName, partitions: number): Promise<Round> {
  const client = world.client(name, { clientId: 'counts' })
  const topic = name
  const replicationFactor = name === 'produce' || name === 'commit' ? 1 : 3
  await client.admin().createTopics([{ name: topic, partitions, replicationFactor }])
  await world.untilWhole()
  const all = Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))

  if (name === 'commit') {
    const member = client.consumer({ group: name, topics: [topic], from: 'end', commit: 'manual' })
    await member.ready()
    await world.run(() => member.assignment.length === partitions)
    let offset = 0
    return () => {
      offset++
      return member.commit(all.map(({ partition }) => ({ topic, partition, offset })))
    }
  }

  const producer = client.producer({ lingerMs: 0 })
  const records = all.map(({ partition }) => ({ topic, partition, value: VALUE }))
  const send = () => producer.sendAll(records)
  if (name !== 'fetch') return send

  const consumer = client.consumer({ topics: [topic], from: 'beginning' })
  await consumer.ready()
  const batches = consumer.batches()
  const receive = async () => {
    for (let count = 0; count < partitions;) {
      const next = await batches.next()
      if (next.done === true) throw new Error('Cannot finish a round: the consumer has stopped')
      count += next.value.records.length
    }
  }
  return () => Promise.all([send(), receive()])
}
