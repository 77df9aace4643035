/** The console's four rules, and its layout. Each test walks all pages or dialogs, so a new one is covered without a change here. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client, RejectError, silentLogger } from '../../../src/index.ts'
import { adminOptions } from '../../../src/node/test-security.ts'
import { apis } from '../../../src/protocol/apis.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { until } from '../../support/cluster-processes.ts'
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
  screenshot,
  STEADY_SETTINGS,
  submit,
  useBrowser,
} from './support.ts'

const LONG = { timeout: 600_000 }
const DETAILS = [
  'brokers/1',
  ...['records', 'partitions', 'consumers', 'settings'].map((tab) => `topics/orders/${tab}`),
  'groups/billing',
  'queues/mail',
  'queues/mail/mail:0:2',
  'schemas/orders-audit',
]
/** What a dialog needs beyond text in its required fields and its phrase. */
const INPUTS = {
  'Create ACL': async (dialog) => {
    await dialog.getByLabel('Principal').fill('User:walk')
    await dialog.getByLabel('READ').check()
  },
  'Set quota': (dialog) => dialog.getByLabel('Produced bytes').fill('7'),
  'Edit the quota': (dialog) => dialog.getByLabel('Produced bytes').fill('7'),
  'Trim records': (dialog) => dialog.getByLabel('First offset to keep').fill('1'),
  Register: (dialog) => dialog.locator('textarea').first().fill('"string"'),
}
const WRITES = Object.entries(apis)
  .filter(([name]) =>
    /^(Alter|Incremental|Create|Delete|Change|Cancel|Revoke|Produce|OffsetCommit)/.test(name),
  )
  .map(([, { key }]) => key)

/** Runs in the page. From its first change on, a connection sends nothing more, and the changes that it drops are counted. */
function dropChanges(keys) {
  const { send } = WebSocket.prototype
  globalThis.droppedChanges = []
  WebSocket.prototype.send = function (bytes) {
    const key = new DataView(bytes.buffer, bytes.byteOffset).getInt16(0)
    const text = new TextDecoder().decode(bytes)
    const isChange =
      keys.includes(key) ||
      (text.includes('walk-transaction') && key === 22) ||
      /POST.{0,4}\/subjects\/[^/]*\/versions/.test(text)
    if (globalThis.dropsChanges && isChange) {
      globalThis.droppedChanges.push(key)
      this.isHeld = true
    }
    if (!this.isHeld) send.call(this, bytes)
  }
}

skipUnless(program)("the console's rules", () => {
  const openPage = useBrowser()
  let security, broker, client, admin

  async function signIn(username = security.username, password = security.password, options = {}) {
    const page = await openPage(`https://localhost:${broker.port}/#/`, {
      ignoreHTTPSErrors: true,
      ...options,
    })
    await page.getByLabel('User name').fill(username)
    await page.getByLabel('Password', { exact: true }).fill(password)
    await button(page, 'Sign in').click()
    await button(page, 'Sign out').waitFor()
    return page
  }

  const openers = (page) => page.locator('main button[aria-haspopup=dialog]')

  /** Yields each page's path once it has loaded. */
  async function* pagesOf(page) {
    const links = await page
      .locator('nav[aria-label=Sections] a')
      .evaluateAll((all) => all.map(({ hash }) => hash.slice(2)))
    for (const path of [...links, ...DETAILS]) {
      await go(page, path)
      await page.locator('main h1').waitFor()
      // Buttons appear when their permissions have arrived.
      let before = null
      await expect
        .poll(
          async () => {
            const state = `${await page.getByRole('progressbar', { name: 'Loading' }).count()} ${await openers(page).count()}`
            const isSettled = state === before && state.startsWith('0 ')
            before = state
            return isSettled
          },
          { interval: 400, timeout: 60_000 },
        )
        .toBe(true)
      yield path
    }
  }

  /** Yields the label of each kind of dialog, on its page. Buttons of a table's rows count once. */
  async function* dialogsOf(page) {
    for await (const path of pagesOf(page)) {
      const labels = await openers(page).evaluateAll((all) =>
        all.map((one) => {
          const cell = one.closest('[role=cell]')
          const label = one.ariaLabel ?? one.textContent
          return [cell ? `${cell.closest('[role=table]').ariaLabel} ${label.split(' ')[0]}` : label, label]
        }),
      )
      for (const label of new Map(labels.toReversed()).values()) yield { path, label }
    }
  }

  async function open(page, label) {
    await button(page.locator('main'), label).first().click()
    const dialog = page.getByRole('dialog')
    await dialog.locator('button[type=submit]').waitFor()
    return dialog
  }

  beforeAll(async () => {
    security = await secureSetup(temporaryDirectory('console-certificates'))
    const settings = { ...STEADY_SETTINGS, ...security.settings }
    broker = await BrokerProcess.start({ directory: temporaryDirectory('console'), settings })
    client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger, ...adminOptions(security) })
    admin = client.admin()
    await admin.createTopics([
      { name: 'orders', partitions: 1, configs: { 'deduplication.window.ms': 60_000 } },
    ])
    await client.producer().sendAll(['a', 'b', 'c'].map((value) => ({ topic: 'orders', value })))
    await admin.alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 1 }])
    const mail = client.jobs('mail', { partitions: 1 })
    await Promise.all([mail.add('bad'), mail.add('bad')])
    await mail.add('later', { name: 'reminder', notBefore: new Date(Date.now() + 86_400_000) })
    const stop = new AbortController()
    const worker = mail.run(() => Promise.reject(new RejectError('declined')), {
      signal: stop.signal,
      onError() {},
    })
    await until('the jobs are dead letters', async () => (await mail.counts()).deadLetters === 2)
    stop.abort()
    await worker
    await client.schemas().register('orders-audit', { type: 'AVRO', schema: '["string"]' })
    await (await client.schedule('yearly', { cron: '@yearly' }, { topic: 'orders', value: '' })).close()
    await client.keys().put('shop/session', 'a', { ttlMs: 3_600_000 })
    await new Promise((resolve) =>
      client.lock('import', () => new Promise(() => resolve())).catch(() => undefined),
    )
    const producer = client.producer({ transactionalId: 'walk-transaction', transactionTimeoutMs: 900_000 })
    await (await producer.beginTransaction()).send({ topic: 'orders', value: 'open' })
    await admin.alterQuotas({ user: 'reader' }, { producerByteRate: 1e6, controllerMutationRate: 5 })
    await admin.alterQuotas({ ip: '192.0.2.1' }, { connectionCreationRate: 5 })
    await admin.setUser('reader', { password: 'secret' })
    const rule = { permission: 'ALLOW', operation: 'DESCRIBE', resourceType: 'TOPIC' }
    await admin.createAcls([
      {
        ...rule,
        principal: 'User:reader',
        operation: 'READ',
        resourceName: '@keys/shop/',
        patternType: 'PREFIXED',
      },
      { ...rule, principal: 'User:reader2', resourceName: 'mail' },
      { ...rule, principal: 'User:*', resourceName: 'orders' },
    ])
  }, LONG.timeout)

  afterAll(async () => {
    await broker?.kill()
    void client?.close()
  })

  it('an action happens once, outlives its button, and Cancel stops it', LONG, async () => {
    const page = await signIn()
    await page.addInitScript(dropChanges, WRITES)
    await page.reload()
    await button(page, 'Sign out').waitFor()
    const walked = []
    for await (const { label } of dialogsOf(page)) {
      const dialog = await open(page, label)
      for (const field of await dialog.locator('input[required]:enabled').all())
        if ((await field.inputValue()) === '') await field.fill('walk')
      const phrase = /Type (\S+) to confirm/.exec(await dialog.textContent())?.[1]
      if (phrase !== undefined) await dialog.getByLabel('to confirm').fill(phrase)
      if (/^Edit \w+\./.test(label)) await dialog.getByLabel('Value').fill('7')
      await Object.entries(INPUTS).find(([start]) => label.startsWith(start))?.[1](dialog)
      // A filter that matches nothing removes the row and its button.
      const address = page.url()
      await page.evaluate(() => location.replace(`${location.hash}?q=nothing`))
      await page.evaluate(() => (globalThis.dropsChanges = true))
      await eventually(() => dialog.locator('button[type=submit]').isEnabled()).toBe(true)
      await dialog.locator('form').evaluate((form) => [form.requestSubmit(), form.requestSubmit()])
      const dropped = () => page.evaluate(() => globalThis.droppedChanges)
      await expect
        .poll(async () => (await dropped()).length, { message: label, timeout: 20_000 })
        .toBeGreaterThan(0)
      await button(dialog, 'Cancel').click()
      await dialog.getByText('it may be made all the same').waitFor()
      expect(await dropped(), label).toHaveLength(1)
      await page.goto(address)
      await page.reload()
      walked.push(label)
    }
    expect(walked.length).toBeGreaterThan(30)
  })

  it('an action meets what its dialog showed', LONG, async () => {
    const page = await signIn()
    const refuses = async (dialog, name, text) => {
      await button(dialog, name).click()
      await dialog.getByText(text).waitFor()
      await button(dialog, 'Cancel').click()
    }
    await go(page, 'groups/billing')
    const reset = await openAction(page, 'Reset orders-0')
    await eventually(() => rows(page, 'Preview')).toEqual([['orders', '0', '1', '2', '+1', '2']])
    await admin.alterGroupOffsets('billing', [{ topic: 'orders', partition: 0, offset: 0 }])
    await refuses(reset, 'Reset', 'the group has moved')

    const create = async () => {
      await admin.createTopics([{ name: 'logs', partitions: 1 }])
      await client.producer().send({ topic: 'logs', value: 'line' })
    }
    await create()
    await go(page, 'topics/logs')
    const trim = await openAction(page, 'Trim records')
    await trim.getByLabel('First offset to keep').fill('7,355')
    await trim.getByLabel('to confirm').fill('logs')
    await eventually(() => rows(page, 'Preview')).toEqual([['0', '0', '1', '1', '0']])
    await admin.deleteTopics(['logs'])
    await create()
    await refuses(trim, 'Trim', 'deleted and created again')

    await go(page, 'topics')
    await go(page, 'topics/logs')
    const produce = await openAction(page, 'Produce record')
    await eventually(() => button(produce, 'Produce').isEnabled()).toBe(true)
    await admin.deleteTopics(['logs'])
    await create()
    await refuses(produce, 'Produce', 'deleted and created again')

    const brief = client.jobs('brief', { partitions: 1 })
    const refill = async () => {
      await brief.destroy()
      await admin.createQueue('brief', { partitions: 1 })
      await client.producer().send({ topic: 'brief', value: 'bad' })
      const worker = client.queue({ group: 'brief', topics: ['brief'] })
      void worker.run(() => Promise.reject(new RejectError('bad')), { onError: () => undefined })
      await until('there is a dead letter', async () => (await admin.listDeadLetters('brief')).length === 1)
      await worker.close()
      await client.producer().send({ topic: 'brief', value: 'job' })
    }
    for (const [action, button] of [
      ['Cancel job brief:0:1', 'Cancel the job'],
      ['Cancel all', 'Cancel the jobs'],
      ['Discard dead letters', 'Discard'],
      ['Redrive dead letters', 'Redrive'],
    ]) {
      await go(page, 'queues')
      await refill()
      await go(page, 'queues/brief')
      await page.getByRole('button', { name: 'Cancel job brief:0:1' }).waitFor()
      const dialog = await openAction(page, action)
      if (action === 'Cancel all') await dialog.getByLabel('to confirm').fill('brief')
      await eventually(() => dialog.getByRole('button', { name: button, exact: true }).isEnabled()).toBe(true)
      await refill()
      await refuses(dialog, button, 'deleted and created again')
    }
    const limit = await openAction(page, 'Rate limit')
    await admin.configureQueue('brief', { rateLimit: 5 })
    await refuses(limit, 'Save the limit', 'it has changed')
    await brief.destroy()

    await go(page, 'queues/mail')
    const pause = await openAction(page, 'Pause')
    await admin.pauseQueue('mail')
    await pause.getByText('paused meanwhile').waitFor()
    expect(await button(pause, 'Pause the queue').isDisabled()).toBe(true)
    await button(pause, 'Cancel').click()
    await admin.resumeQueue('mail')

    const transaction = await client.producer({ transactionalId: 'brief' }).beginTransaction()
    await transaction.send({ topic: 'logs', value: 'line' })
    await go(page, 'transactions')
    const abort = await openAction(page, 'Abort brief')
    await transaction.commit()
    await refuses(abort, 'Abort', 'it had committed')
  })

  it('an edit changes only what was edited', LONG, async () => {
    const page = await signIn()
    const state = async () => ({
      configs: await admin.describeConfigs([
        { type: 'topic', name: 'orders' },
        { type: 'broker', name: '1' },
      ]),
      quotas: [await admin.describeQuotas(), await admin.describeIpQuotas()],
      keys: (await client.keys().list('shop/')).entries.map(({ key, value, ttlMs }) => [key, value, ttlMs]),
    })
    const before = await state()
    let count = 0
    for await (const { label } of dialogsOf(page)) {
      if (!label.startsWith('Edit')) continue
      const dialog = await open(page, label)
      await dialog.locator('form').evaluate((form) => form.requestSubmit())
      await eventually(() => dialog.locator('[data-loading]').count()).toBe(0)
      await page.keyboard.press('Escape')
      await dialog.waitFor({ state: 'detached' })
      expect(await state(), label).toEqual(before)
      count++
    }
    expect(count).toBeGreaterThan(3)

    await go(page, 'quotas')
    const edit = await openAction(page, 'Edit the quota of user reader')
    await admin.alterQuotas({ user: 'reader' }, { producerByteRate: 2e6 })
    await edit.getByLabel('Consumed bytes').fill('3000000')
    await submit(edit, 'Save')
    await eventually(() => admin.describeQuotas()).toMatchObject([
      { producerByteRate: 2e6, consumerByteRate: 3e6 },
    ])
    await page.reload()
    const stale = await openAction(page, 'Edit the quota of user reader')
    await admin.alterQuotas({ user: 'reader' }, { producerByteRate: 4e6 })
    await stale.getByLabel('Produced bytes').fill('5000000')
    await stale.getByRole('button', { name: 'Save' }).click()
    await stale.getByText('it has changed meanwhile').waitFor()
    await stale.getByRole('button', { name: 'Cancel' }).click()
    await admin.alterQuotas({ user: 'gone' }, { producerByteRate: 1e6, controllerMutationRate: 5 })
    await submit(await openAction(page, 'Delete the quota of user gone'), 'Delete')
    await eventually(() => admin.describeQuotas({ user: 'gone' })).toEqual([])

    await go(page, 'users')
    await eventually(async () => (await rows(page, 'Users')).map(([name]) => name)).toEqual([
      'admin',
      'reader',
    ])
    const user = await openAction(page, 'Create user')
    await user.getByLabel('Name').fill('admin')
    await user.locator('input[type=password]').fill('taken over')
    await button(user, 'Create').click()
    await user.getByText('it already exists').waitFor()
  })

  it('every setting that offers an edit accepts one', LONG, async () => {
    const page = await signIn()
    for (const [path, name, typed, stored] of [
      ['brokers/1', 'balancer.interval.ms', '2h', '7200000'],
      ['topics/orders/settings', 'retention.ms', '30d', '2592000000'],
    ]) {
      await go(page, `${path}?q=${name}`)
      const dialog = await openAction(page, `Edit ${name}`)
      await dialog.getByLabel('Value').fill(typed)
      await submit(dialog, 'Save')
      await page.getByRole('table').getByText(stored).waitFor()
    }
  })

  it('access is what it appears to be', LONG, async () => {
    const reader = await signIn('reader', 'secret')
    for await (const path of pagesOf(reader))
      expect(await openers(reader).allTextContents(), path).toEqual([])
    await go(reader, '')
    await reader.getByText('Cannot check the quorum').waitFor()
    await go(reader, 'keys')
    await reader.getByText('type their prefix').waitFor()

    const page = await signIn()
    await go(page, 'users')
    await page.getByRole('row').filter({ hasText: 'reader' }).getByText('Show ACLs').click()
    await eventually(async () => (await rows(page, 'ACLs')).map(([name]) => name)).toEqual([
      'User:*',
      'User:reader',
    ])
    const acl = await openAction(page, 'Create ACL')
    await acl.getByLabel('Principal').fill('User:reader ')
    await acl.getByLabel('Resource name').fill('orders')
    await acl.getByLabel('READ').check()
    await button(acl, 'Create').click()
    await acl.getByText('ends with a space').waitFor()
    await button(acl, 'Cancel').click()

    // A window that a page opens gets a copy of its session storage, as a duplicated tab does.
    const [copy] = await Promise.all([
      page.waitForEvent('popup'),
      page.evaluate(() => void globalThis.open(location.href)),
    ])
    await button(copy, 'Sign out').waitFor()
    await button(page, 'Sign out').click()
    await button(copy, 'Sign in').waitFor()
    await copy.reload()
    await button(copy, 'Sign in').waitFor()
  })

  it.each([
    ['laptop', { width: 1366, height: 650 }],
    ['phone', { width: 375, height: 667 }],
  ])('every page and dialog is usable on a %s', LONG, async (screen, viewport) => {
    const page = await signIn(undefined, undefined, { viewport })
    const nameOf = (text) => `${screen} ${text}`.replace(/\W+/g, '-')
    const outside = (locator, { isTall = false } = {}) =>
      locator.evaluateAll(
        (all, tall) =>
          all
            .filter((one) => {
              const { left, right, bottom } = one.getBoundingClientRect()
              return left < 0 || right > innerWidth + 1 || (!tall && bottom > innerHeight + 1)
            })
            .map((one) => one.ariaLabel ?? one.textContent),
        isTall,
      )
    for await (const path of pagesOf(page)) {
      await screenshot(page, nameOf(path))
      expect(await page.evaluate(() => document.documentElement.scrollWidth), path).toBeLessThanOrEqual(
        viewport.width,
      )
      expect(await outside(openers(page), { isTall: true }), path).toEqual([])
      expect(await outside(button(page, 'Sign out')), path).toEqual([])
    }
    for await (const { label } of dialogsOf(page)) {
      const dialog = await open(page, label)
      await eventually(() => dialog.getByRole('progressbar').count()).toBe(0)
      await screenshot(page, nameOf(`dialog ${label}`))
      expect(await outside(dialog.locator('button[type=submit]')), label).toEqual([])
      expect(await outside(dialog.locator('input, select, textarea'), { isTall: true }), label).toEqual([])
      await button(dialog, 'Cancel').click()
      await dialog.waitFor({ state: 'detached' })
    }
  })
})
