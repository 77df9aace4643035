/** Commands that copy replicas refuse a full target disk. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Cluster } from '../../../src/testing.ts'
import { runCommand } from '../../support/run-command.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../../support/temp-directory.ts'

let cluster: Cluster
let client
const millrace = (line: string) => runCommand(line.split(' '), '', { MILLRACE_BOOTSTRAP: cluster.bootstrap })
const replicas = async () => (await client.admin().describeTopics(['t']))[0].partitions[0].replicas

beforeAll(async () => {
  cluster = await Cluster.start({ brokers: 4 })
  client = cluster.client()
  await client.admin().createTopics([
    { name: 't', assignments: [[1]] },
    { name: 'other', assignments: [[2]] },
  ])
  await client.producer().send({ topic: 't', value: 'x'.repeat(100_000) })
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

it('refuses a decommission until the full broker is excluded, also while another broker is down', async () => {
  await cluster.stop(4)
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
