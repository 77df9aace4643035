import { expect, it } from 'vitest'
import { silentLogger } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'

it('creates a queue, cancels a job and starts a schedule with the permissions that the guide lists', async () => {
  await using broker = await startBroker({ secure: true })
  await using owner = broker.client({ logger: silentLogger })
  await owner.admin().setUser('app', { password: 'a password' })
  const allow = (resourceType, resourceName, ...operations) =>
    owner
      .admin()
      .createAcls(
        operations.map((operation) => ({ principal: 'User:app', operation, resourceType, resourceName })),
      )
  await allow('GROUP', 'mail', 'READ', 'ALTER_CONFIGS')
  await allow('TOPIC', 'mail', 'CREATE', 'DESCRIBE_CONFIGS', 'READ', 'WRITE')
  await allow('TOPIC', 'mail-dead-letters', 'CREATE', 'WRITE')
  await allow('TOPIC', '@keys/millrace/schedules/mail/daily', 'READ')
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'app', password: 'a password' }
  await using client = broker.client({ logger: silentLogger, sasl })
  const admin = client.admin()

  for (const isNew of [true, false]) expect(await admin.createQueue('mail')).toMatchObject({ isNew })
  await client.producer().send({ topic: 'mail', value: '' }, { id: 'a' })
  expect(await admin.cancelJob('mail', (await admin.listJobs('mail'))[0])).toBe(true)
  const schedule = () => client.schedule('daily', { cron: '@daily' }, { topic: 'mail', value: '' })
  await expect(schedule()).rejects.toThrow('AUTHORIZATION_FAILED')
  await allow('TOPIC', '@keys/millrace/schedules/mail/daily', 'WRITE')
  expect((await schedule()).name).toBe('daily')
})
