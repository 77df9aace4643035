/** Checks the recorded decisions of the authorization walk against Kafka. UPDATE_GOLDEN=1 records them again. */
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Client } from '../../src/index.ts'
import { AUTHORIZER, jaasFor, logIn, saslOf } from '../broker/authorization/support.ts'
import { GOLDEN, GRANTS, walk } from '../broker/authorization/walk.ts'
import { connect } from './differential/wire.ts'
import { kafkaMissing, startKafka } from './kafka/kafka.ts'

describe.skipIf(kafkaMissing !== null)('Kafka’s StandardAuthorizer', { timeout: 400_000 }, () => {
  let kafka

  beforeAll(async () => {
    kafka = await startKafka({
      settings: {
        ...AUTHORIZER,
        'super.users': 'User:admin;User:ANONYMOUS', // The controller listener has no login.
        'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
        'inter.broker.listener.name': 'PLAINTEXT',
        'sasl.enabled.mechanisms': 'PLAIN',
        'sasl.mechanism.inter.broker.protocol': 'PLAIN',
        'listener.name.plaintext.plain.sasl.jaas.config': jaasFor(Object.keys(GRANTS)),
      },
    })
  }, 240_000)
  afterAll(() => kafka?.stop())

  it('makes the recorded decisions', async () => {
    const results = await walk({
      connect: async (user) => logIn(await connect(`tcp://${kafka.bootstrap[0]}`), { user }),
      pause,
    })
    if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(GOLDEN, `${JSON.stringify(results, null, 2)}\n`)
    expect(results).toEqual(JSON.parse(readFileSync(GOLDEN, 'utf8')))
  })

  it('works with our admin client', async () => {
    await using client = new Client({ bootstrap: kafka.bootstrap[0], sasl: saslOf('admin') })
    const admin = client.admin()
    const binding = {
      principal: 'User:carol',
      operation: 'READ',
      resourceType: 'GROUP',
      resourceName: 'bill',
      patternType: 'PREFIXED',
      permission: 'DENY',
      host: '*',
    }
    const filter = { principal: 'User:carol', resourceName: 'billing', patternType: 'MATCH' }
    await admin.createAcls([binding])
    await expect.poll(() => admin.describeAcls(filter), { timeout: 60_000 }).toEqual([binding])
    expect(await admin.deleteAcls([filter])).toEqual([binding])
    const entity = { user: 'carol', clientId: null }
    await admin.alterQuotas(entity, { producerByteRate: 1024 })
    await expect
      .poll(() => admin.describeQuotas(), { timeout: 60_000 })
      .toMatchObject([{ ...entity, producerByteRate: 1024 }])
  })
})
