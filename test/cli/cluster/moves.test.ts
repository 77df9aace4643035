/** Commands that move replicas, with a full target disk, a slow copy and a broker that is down. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { Cluster } from '../../../src/testing.ts'
import { runCommand } from '../../support/run-command.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../../support/temp-directory.ts'

let cluster: Cluster
let client
const millrace = (line: string) => runCommand(line.split(' '), '', { MILLRACE_BOOTSTRAP: cluster.bootstrap })
const replicas = async () => (await client.admin().describeTopics(['t']))[0].partitions[0].replicas

const until = (probe) => vi.waitUntil(probe, { timeout: 150_000 })

/** At 1 KiB/s, its copy outlasts any test. */
async function fill(topic: string): Promise<void> {
  const producer = client.producer()
  for (let count = 0; count < 10; count++) await producer.send({ topic, value: 'x'.repeat(100_000) })
}

beforeAll(async () => {
  cluster = await Cluster.start({ brokers: 4 })
  client = cluster.client()
  await client.admin().createTopics([
    { name: 't', assignments: [[1]] },
    { name: 'other', assignments: [[2]] },
  ])
  await fill('t')
  cluster.broker(3).fullDisk(50_000)
})
afterAll(async () => {
  await client.close()
  await cluster.close()
  await removeTemporaryDirectories()
})

it('refuses a plan file', async () => {
  const path = join(temporaryDirectory('full-disk'), 'plan.json')
  writeFileSync(
    path,
    JSON.stringify({ version: 1, partitions: [{ topic: 't', partition: 0, replicas: [3] }] }),
  )
  expect(await millrace(`cluster reassign ${path}`)).toMatchObject({
    code: 1,
    err: expect.stringContaining('broker 3'),
  })
  expect(await replicas()).toEqual([1])
})

it('does not call a partition unavailable that the balancer moves', async () => {
  await millrace('broker config 3 -c balancer.exclude=true')
  const topic = { name: 'slow', assignments: [[4]] }
  await client.admin().createTopics([topic])
  await fill('slow')
  await millrace('cluster config -c min.insync.replicas=2')
  await millrace('cluster balance --run --exclude 4 --throttle 1KiB --detach')
  await until(async () => (await client.admin().listPartitionReassignments()).length > 0)
  await until(async () => (await client.admin().describeBalance()).moves.length > 0)
  const { out } = await millrace('cluster health')
  await millrace('cluster balance --cancel')
  await until(async () => (await client.admin().listPartitionReassignments()).length === 0)
  await millrace('broker config 3 --reset balancer.exclude')
  expect(out).toContain('being reassigned')
  expect(out).not.toContain('below-min-isr')
})

it('shrinks only when an earlier reassignment has left the broker', async () => {
  await millrace('broker config 3 -c balancer.exclude=true')
  await millrace('topic reassign slow --replicas 2 --throttle 1KiB')
  // The throttle ends only once the balancer has found nothing else to move, and the command waits for the copy.
  const drain = vi.spyOn(Object.getPrototypeOf(client.admin()), 'drainBroker')
  const released = until(() => drain.mock.calls.length > 0).then(() =>
    client.admin().alterConfigs([
      {
        type: 'topic',
        name: 'slow',
        set: {
          'leader.replication.throttled.replicas': null,
          'follower.replication.throttled.replicas': null,
        },
      },
    ]),
  )
  const { out } = await millrace('cluster shrink 4 --drain-only')
  const [{ partitions }] = await client.admin().describeTopics(['slow'])
  expect(partitions[0].replicas).toEqual([2])
  await released
  drain.mockRestore()
  await millrace('broker config 3 --reset balancer.exclude')
  expect(out).toContain('No replicas are left on broker 4')
})

it('refuses a decommission until the full broker is excluded, also while another broker is down', async () => {
  await millrace('topic reassign t --replicas 1 --wait')
  await cluster.stop(4)
  await until(async () =>
    (await client.admin().describeCluster()).brokers.every(({ id, isFenced }) => id !== 4 || isFenced),
  )
  const refused = await millrace('broker decommission 1 --drain-only')
  expect(refused).toMatchObject({
    code: 1,
    err: expect.stringMatching(/Cannot decommission broker 1: .*broker 3/),
  })
  expect(await replicas()).toEqual([1])
  await millrace('broker config 3 -c balancer.exclude=true')
  expect((await millrace('broker decommission 1 --drain-only')).code).toBe(0)
  expect(await replicas()).toEqual([2])
})
