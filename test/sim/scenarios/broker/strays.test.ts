/**
 * Logs that a broker finds at its start and that no topic of the cluster claims: they are removed or set aside, while the cluster goes on.
 */
import { expect, it } from 'vitest'
import { USUAL_LATENCY } from '../../../../src/env/sim/sim-disk.ts'
import { DIRECTORY, SimCluster } from '../../support/sim-cluster.ts'

/** Of names on the disk that sets logs aside: longer than a change of metadata takes. */
const SLOW_MS = [100, 120] as const

it('ST-5: a broker removes the topics that were deleted while it was down, even if a name is in use again', async () => {
  const cluster = await SimCluster.start({ seed: 'deleted while down' })
  const client = cluster.client('operator')
  const host = cluster.hosts.find((each) => each !== cluster.controller)!
  for (const topic of ['gone', 'again', 'corrupt']) {
    await cluster.createTopic(topic)
    await cluster.run(client.producer().send({ topic, value: 'must be erased', partition: 0 }))
  }
  await cluster.run(cluster.end(host, 'close'))
  host.node.disk.cutOff(`${DIRECTORY}/corrupt-0/${'0'.repeat(20)}.log`, 10)
  await cluster.run(client.admin().deleteTopics(['gone', 'again', 'corrupt']))
  await cluster.createTopic('again', { assignments: [[1, 2, 3]] })
  await cluster.run(cluster.revive(host))
  await cluster.pass(1000)
  const names = await cluster.run(host.node.env.files.list(DIRECTORY))
  expect(names.filter((name) => /^(gone|again|corrupt)/.test(name))).toEqual(['again-0'])
  await cluster.run(client.close())
})

it('R2: a replica that is reassigned while stray logs are set aside gets its own log, which the next start finds', async () => {
  const cluster = await SimCluster.start({ seed: 'a stray that is wanted again', brokers: 4 })
  const client = cluster.client('operator')
  const admin = client.admin()
  const producer = client.producer()
  const host = cluster.host(4)
  const move = (topic: string, replicas: readonly number[]) =>
    admin.alterPartitionReassignments([{ topic, partition: 0, replicas }])
  const inSync = (topic: string) => cluster.partition(topic).isr
  for (const topic of ['first', 'second']) {
    await cluster.createTopic(topic, { assignments: [[1, 2, 4]] })
    await cluster.run(producer.send({ topic, value: 'x', partition: 0 }))
  }
  await cluster.run(cluster.end(host, 'close'))
  for (const topic of ['first', 'second']) {
    await cluster.run(move(topic, [1, 2, 3]))
    await cluster.run(() => inSync(topic).includes(3) && !cluster.partition(topic).replicas.includes(4))
  }

  // As soon as one is set aside, the other is given back.
  let again = ''
  let moving: Promise<unknown> | null = null
  host.node.disk.onOperation = (_number, kind, path) => {
    const isFirst = path === `${DIRECTORY}/first-0`
    if (moving !== null || kind !== 'rename' || (!isFirst && path !== `${DIRECTORY}/second-0`)) return
    again = isFirst ? 'second' : 'first'
    host.node.disk.latency = { ...USUAL_LATENCY, names: SLOW_MS }
    moving = move(again, [1, 2, 4])
  }
  await cluster.run(cluster.revive(host))
  host.node.disk.latency = USUAL_LATENCY
  await cluster.run(moving!)
  await cluster.run(() => inSync(again).includes(4))
  expect(host.node.disk.find(`${DIRECTORY}/${again}-0`)?.kind).toBe('directory')

  await cluster.restart(host, 'close')
  await cluster.untilWhole()
  const found = host.broker!.view.partitions.lookupReplica(again, 0)
  expect(typeof found === 'string' ? found : found.log.logEndOffset).toBe(1)
  await cluster.run(client.close())
})

it('stays ready when the log of a replica that was moved away cannot be removed', async () => {
  const cluster = await SimCluster.start({ seed: 'a failed removal' })
  const client = cluster.client('operator')
  const host = cluster.host(3)
  await cluster.createTopic('moved', { assignments: [[1, 3]] })
  await cluster.pass(200)
  host.node.disk.fail({ kind: 'stat', path: (path) => path === `${DIRECTORY}/moved-0` })
  await cluster.run(
    client.admin().alterPartitionReassignments([{ topic: 'moved', partition: 0, replicas: [1, 2] }]),
  )
  await cluster.run(() => !host.node.disk.isFailing)
  await cluster.pass(200)
  expect([...host.broker!.view.partitions.offline()]).toEqual([])

  await cluster.restart(host, 'close')
  await cluster.pass(1000)
  expect(host.node.disk.find(`${DIRECTORY}/moved-0`)).toBeNull()
  await cluster.run(client.close())
})

it('catches up when a replica is moved back after the removal of its log failed', async () => {
  const cluster = await SimCluster.start({ seed: 'a failed removal, then a return' })
  const client = cluster.client('operator')
  const producer = client.producer()
  const host = cluster.host(3)
  const move = async (replicas: readonly number[]) => {
    await cluster.run(
      client.admin().alterPartitionReassignments([{ topic: 'moved', partition: 0, replicas }]),
    )
    await cluster.run(() => cluster.partition('moved').replicas.join() === replicas.join())
  }
  await cluster.createTopic('moved', { assignments: [[1, 3]] })
  await cluster.run(producer.send({ topic: 'moved', value: 'before', partition: 0 }))
  host.node.disk.fail({ kind: 'stat', path: (path) => path === `${DIRECTORY}/moved-0` })
  await move([1, 2])
  await cluster.run(() => !host.node.disk.isFailing)
  await cluster.run(producer.send({ topic: 'moved', value: 'after', partition: 0 }))

  await move([1, 3])

  expect([...host.broker!.view.partitions.offline()]).toEqual([])
  const found = host.broker!.view.partitions.lookupReplica('moved', 0)
  expect(typeof found === 'string' ? found : found.log.logEndOffset).toBe(2)
  await cluster.run(client.close())
})
