/** The console in Chromium over HTTPS, on a cluster of three processes with SASL and ACLs. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client, createToken } from '../../../src/index.ts'
import { adminOptions } from '../../../src/node/test-security.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { until } from '../../support/cluster-processes.ts'
import { newClusterId } from '../../../cli/launch/cluster-settings.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { skipUnless } from '../../support/programs.ts'
import { secureSetup } from '../../support/secure-setup.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import {
  button,
  eventually,
  go,
  openAction,
  program,
  rows,
  stat,
  STEADY_SETTINGS,
  submit,
  useBrowser,
} from './support.ts'

const READ_ONLY_NODE = 3

skipUnless(program)('the console on a secured cluster', () => {
  const openPage = useBrowser()
  const brokers = []
  let security, client
  const open = (path, nodeId = 1) =>
    openPage(`https://localhost:${brokers[nodeId - 1].port}/#/${path}`, { ignoreHTTPSErrors: true })

  async function signIn(page, username, password) {
    await page.getByLabel('User name').fill(username)
    await page.getByLabel('Password', { exact: true }).fill(password)
    await button(page, 'Sign in').click()
  }

  /** Each broker applies a change of users or ACLs a moment after the controller has confirmed it. */
  async function untilApplied() {
    const { highWatermark } = await client.admin().describeQuorum()
    await client.admin().setUser('barrier', { password: 'barrier' })
    await eventually(async () =>
      (await client.admin().describeQuorum()).voters.every(
        ({ logEndOffset }) => logEndOffset > highWatermark + 1,
      ),
    ).toBe(true)
  }

  beforeAll(async () => {
    security = await secureSetup(temporaryDirectory('console-certificates'))
    const ports = await reservePorts(3)
    const shared = {
      ...STEADY_SETTINGS,
      ...security.settings,
      'cluster.id': newClusterId(),
      'controller.quorum.voters': ports.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join(),
      'default.replication.factor': '3',
    }
    await Promise.all(
      ports.map(async (port, index) => {
        const own = {
          'node.id': String(index + 1),
          'console.mode': index + 1 === READ_ONLY_NODE ? 'read-only' : 'read-write',
        }
        brokers[index] = await BrokerProcess.start({
          port,
          directory: temporaryDirectory('console'),
          settings: { ...shared, ...own },
        })
      }),
    )
    client = new Client({ bootstrap: brokers.map(({ bootstrap }) => bootstrap), ...adminOptions(security) })
    const liveBrokers = async () =>
      (await client.admin().describeCluster()).brokers.filter(({ isFenced }) => !isFenced)
    await until('all brokers are live', async () => (await liveBrokers()).length === 3)
    await client.admin().createTopics([{ name: 'public', partitions: 3 }, { name: 'secret' }])
    await client
      .producer()
      .sendAll([0, 1, 2].map((partition) => ({ topic: 'public', partition, value: 'hello' })))
  })

  afterAll(async () => {
    await client?.close()
    await Promise.all(brokers.map((broker) => broker.kill()))
  })

  it('manages users and ACLs, and gives each user exactly its rights', async () => {
    const name = '<b>eve</b>'
    const page = await open('users')
    await signIn(page, security.username, 'wrong')
    await page.getByRole('alert').getByText('SASL_AUTHENTICATION_FAILED').waitFor()
    await signIn(page, security.username, security.password)
    const user = await openAction(page, 'Create user')
    await user.getByLabel('Name').fill(name)
    await user.locator('input[type=password]').fill('her password')
    await submit(user, 'Create')

    await go(page, 'acls')
    const acl = await openAction(page, 'Create ACL')
    await acl.getByLabel('Principal').fill(`User:${name}`)
    await acl.getByLabel('Resource name').fill('public')
    await acl.getByLabel('READ').check()
    await submit(acl, 'Create')
    await eventually(() => rows(page, 'ACLs')).toEqual([
      [`User:${name}`, 'ALLOW', 'READ', 'TOPIC', 'public', 'LITERAL', '*', ''],
    ])
    await go(page, 'topics')
    await page.getByRole('link', { name: 'secret' }).waitFor()
    expect(
      await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie])),
    ).not.toContain(security.password)

    await untilApplied()
    await button(page, 'Sign out').click()
    await signIn(page, name, 'her password')
    await page.getByRole('link', { name: 'public' }).waitFor()
    expect((await rows(page, 'Topics')).map(([topic]) => topic)).toEqual(['public'])
    await page.getByRole('link', { name: 'public' }).click()
    await eventually(async () => (await rows(page, 'Records')).length).toBe(3)
    const remove = await openAction(page, 'Delete topic')
    await remove.getByRole('textbox').fill('public')
    await button(remove, 'Delete').click()
    await remove.getByText('TOPIC_AUTHORIZATION_FAILED').waitFor()
    for (const path of ['topics/secret', 'users', 'acls', '']) {
      await go(page, path)
      await page.getByText('Not permitted').waitFor()
    }
    await eventually(() => stat(page, 'Health')).toBe('Healthy')

    await go(page, 'acls')
    await button(page, 'Sign out').click()
    await signIn(page, security.username, security.password)
    await submit(await openAction(page, 'Delete ACL'), 'Delete')
    await eventually(() => client.admin().describeAcls()).toEqual([])
    await go(page, 'users')
    await submit(await openAction(page, `Delete user ${name}`), 'Delete')
    await eventually(async () => (await client.admin().listUsers()).map((one) => one.name)).not.toContain(
      name,
    )
  })

  it('signs in with a token, and offers no change when it is read-only', async () => {
    const page = await open('topics/public/settings', READ_ONLY_NODE)
    await page.getByLabel('Method').selectOption('OAUTHBEARER')
    const token = await createToken({
      secret: security.tokenSecret,
      user: security.username,
      topics: ['public', 'secret'],
      operations: ['READ', 'DELETE', 'ALTER_CONFIGS'],
    })
    await page.getByLabel('Token', { exact: true }).fill(token)
    await button(page, 'Sign in').click()
    await page.getByText('cleanup.policy').waitFor()
    await page.getByText('Read-only').waitFor()
    expect(await page.getByRole('button', { name: /^(Delete|Add|Produce|Edit)/ }).count()).toBe(0)
    await go(page, 'topics')
    await page.getByRole('link', { name: 'secret' }).waitFor()
    expect(await button(page, 'Create topic').count()).toBe(0)
  })
})
