/** kafka-acls, and kafka-configs for quotas. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startBroker } from '../../../src/testing.ts'
import { AUTHORIZER } from '../../broker/authorization/support.ts'
import { kafkaMissing, runKafkaTool } from '../kafka/kafka.ts'

describe.skipIf(kafkaMissing !== null)('Kafka’s security tools', { timeout: 240_000 }, () => {
  let broker
  let admin

  beforeAll(async () => {
    broker = await startBroker({ settings: { ...AUTHORIZER, 'super.users': 'User:ANONYMOUS' } })
    admin = broker.client().admin()
  })
  afterAll(() => broker?.close())

  async function run(tool, flags) {
    const { code, out, err } = await runKafkaTool(tool, [
      '--bootstrap-server',
      broker.bootstrap,
      ...flags.split(' '),
    ])
    expect(code, `${out}${err}`).toBe(0)
    return out
  }

  it('kafka-acls adds, lists and removes ACLs', async () => {
    const acls = (flags) => run('org.apache.kafka.tools.AclCommand', flags)
    await acls(
      '--add --allow-principal User:alice --consumer --topic app- --group app- --resource-pattern-type prefixed',
    )
    expect(await acls('--list --topic app-orders --resource-pattern-type match')).toContain(
      'principal=User:alice, host=*, operation=READ, permissionType=ALLOW',
    )
    await acls('--remove --force --topic app- --resource-pattern-type prefixed')
    expect(await admin.describeAcls()).toMatchObject([
      { resourceType: 'GROUP', patternType: 'PREFIXED', operation: 'READ' },
    ])
  })

  it('kafka-configs sets, describes and deletes quotas', async () => {
    const configs = (flags) => run('kafka-configs', `--user alice --client-defaults ${flags}`)
    await configs('--alter --add-config producer_byte_rate=1024,request_percentage=12.5')
    expect(await configs('--describe')).toContain('request_percentage=12.5')
    await configs('--alter --delete-config request_percentage')
    expect(await admin.describeQuotas()).toMatchObject([
      { user: 'alice', clientId: null, producerByteRate: 1024, requestPercentage: null },
    ])
  })
})
