/** The deletion of a user ends its sessions and its passwords. */
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../src/testing.ts'
import { start, SECURE } from '../../support/gateway-broker.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { clientOf, credentials, PASSWORD_MECHANISMS, SASL_SETTINGS, saslBroker } from './support.ts'

const DENIED = { code: 'SASL_AUTHENTICATION_FAILED' }

it.each(PASSWORD_MECHANISMS)('ends a %s session at the deletion, and not before', async (mechanism) => {
  const { broker, admin, login } = await saslBroker()
  const bob = clientOf(broker.bootstrap, credentials(mechanism, 'bob')).admin()
  await bob.listTopics()
  await admin.revokeTokens('bob')
  await login(credentials(mechanism, 'bob'))
  await admin.setUser('bob', { password: 'second' })
  await bob.listTopics()
  await admin.deleteUser('bob')
  await expect(bob.listTopics()).rejects.toMatchObject(DENIED)
  await admin.setUser('bob', { password: 'third' })
  await login(credentials(mechanism, 'bob', 'third'))
})

it('answers a user who deletes itself, and refuses the last super user', async () => {
  const { broker, login } = await saslBroker({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin;User:bob',
  })
  const admin = clientOf(broker.bootstrap, credentials('PLAIN')).admin()
  for (const user of ['admin', 'bob']) await admin.setUser(user, { password: `${user}-password` })
  // This is the state in the middle of a deletion.
  await admin.deleteUser('bob', { mechanism: 'SCRAM-SHA-256' })
  await expect(admin.deleteUser('admin')).rejects.toThrow('last super user')
  await admin.setUser('bob', { password: 'bob-password' })
  await clientOf(broker.bootstrap, credentials('PLAIN', 'bob')).admin().deleteUser('bob')

  await expect(admin.deleteUser('admin')).rejects.toThrow('last super user')
  await login(credentials('SCRAM-SHA-256'))
})

it('ends its streams', async () => {
  const { admin, open } = await start(SECURE)
  await admin.setUser('bob', { password: 'first' })
  const page = await open('/topics/t/events', { authorization: `Basic ${btoa('bob:first')}` })
  await page.take(1, 'ready')
  await admin.deleteUser('bob')
  expect(await page.take(1, 'end')).toMatchObject([{ reason: 'denied' }])
})

it.each([
  ['sasl.bootstrap.users', (password) => `admin="admin-password" bob="${password}"`],
  [
    'listener.name.any.plain.sasl.jaas.config',
    (password) => `org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="${password}";`,
  ],
])('retires its password in %s for good, but accepts a new one there', async (setting, valueOf) => {
  const directory = temporaryDirectory('deleted-user')
  const restart = async (password) => {
    const settings = {
      ...SASL_SETTINGS,
      'sasl.bootstrap.users': 'admin="admin-password"',
      [setting]: valueOf(password),
    }
    const broker = await startBroker({ directory, settings })
    onTestFinished(() => broker.close())
    return {
      broker,
      login: () => clientOf(broker.bootstrap, credentials('PLAIN', 'bob', password)).connect(),
    }
  }
  for (const password of ['first', 'second']) {
    const { broker, login } = await restart(password)
    await login()
    await broker.client().admin().setUser('bob', { password: 'stored' })
    await broker.client().admin().deleteUser('bob')
    await expect(login()).rejects.toMatchObject(DENIED)
    await broker.close()
  }
  await expect((await restart('first')).login()).rejects.toMatchObject(DENIED)
})
