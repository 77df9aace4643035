/** kafka-configs and kafka-reassign-partitions against three broker processes. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../../src/index.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { kafkaMissing, runKafkaTool } from '../kafka/kafka.ts'

const directory = temporaryDirectory('config-tools')

describe.skipIf(kafkaMissing !== null)('Kafka’s tools', { timeout: 240_000 }, () => {
  let cluster

  beforeAll(async () => {
    cluster = await ClusterProcesses.start({
      directory,
      settings: { 'min.insync.replicas': '1', 'broker.session.timeout.ms': '30000' },
    })
    await using client = new Client({ bootstrap: cluster.bootstrap[0] })
    await client.admin().createTopics([{ name: 'orders' }, { name: 'moved', assignments: [[1]] }])
  })
  afterAll(() => cluster?.kill())

  async function run(tool, flags, ...more) {
    const { code, out, err } = await runKafkaTool(tool, [
      '--bootstrap-server',
      cluster.bootstrap[0],
      ...flags.split(' '),
      ...more,
    ])
    expect(code, `${out}${err}`).toBe(0)
    return String(out)
  }

  it.each([
    ['--topic orders', 'compression.type=lz4'],
    ['--broker 2', 'max.connections.per.ip=500'],
    ['--broker-defaults', 'log.flush.interval.ms=100'],
    ['--group billing', 'consumer.session.timeout.ms=50000'],
    ['--broker-logger 3', 'raft=ERROR'],
  ])('kafka-configs %s sets, describes and deletes %s', async (entity, setting) => {
    await run('kafka-configs', `${entity} --alter --add-config ${setting}`)
    expect(await run('kafka-configs', `${entity} --describe`)).toContain(setting)
    await run('kafka-configs', `${entity} --alter --delete-config ${setting.split('=')[0]}`)
    expect(await run('kafka-configs', `${entity} --describe`)).not.toContain(setting)
  })

  it('kafka-reassign-partitions throttles, cancels and verifies a move', async () => {
    const records = Array.from({ length: 10 }, () => `${randomBytes(2000).toString('hex')}\n`)
    const environment = { MILLRACE_BOOTSTRAP: cluster.bootstrap[0] }
    for (const record of records) await runCommand(['produce', 'moved'], record, environment)
    const plan = join(directory, 'plan.json')
    writeFileSync(
      plan,
      JSON.stringify({ version: 1, partitions: [{ topic: 'moved', partition: 0, replicas: [2] }] }),
    )
    const reassign = (flags) => run('kafka-reassign-partitions', flags, '--reassignment-json-file', plan)

    await reassign('--execute --throttle 1')
    expect(await run('kafka-configs', '--topic moved --describe')).toContain(
      'follower.replication.throttled.replicas=0:2',
    )
    expect(await reassign('--verify')).toContain('still in progress')
    expect(await reassign('--cancel')).toContain('Successfully cancelled')
    expect(await run('kafka-configs', '--topic moved --describe')).not.toContain('throttled')

    await reassign('--execute --throttle 1')
    await reassign('--execute --additional --throttle 10000000')
    await until('the move completes', async () => (await reassign('--verify')).includes('is completed'))
    expect(await run('kafka-configs', '--entity-type brokers --describe')).not.toContain('throttled')
    const { out } = await runCommand(
      ['tail', 'moved', '--from', 'beginning', '--exit-at-end'],
      '',
      environment,
    )
    expect(out.match(/[\da-f]{4000}/g)).toEqual(records.map((record) => record.trim()))
  })
})
