/** The console's pages for schemas, and records decoded under its policy, which forbids generated code. */
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../../src/index.ts'
import { exactCase, isKept, scalarOf } from '../../schemas/exact-values.ts'
import { proto3, record } from '../../schemas/support.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { seedFromEnv } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import {
  button,
  eventually,
  go,
  openAction,
  program,
  rows,
  screenshot,
  submit,
  useBrowser,
} from './support.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

async function start() {
  const broker = await BrokerProcess.forTest({ directory: temporaryDirectory('console-schemas') })
  const client = new Client({ bootstrap: broker.bootstrap })
  onTestFinished(() => client.close())
  return { broker, client }
}

skipUnless(program)('schemas in the console', () => {
  const open = useBrowser()

  it('lists subjects, shows differences as text, and decodes every format', async () => {
    const { broker, client } = await start()
    const id = { name: 'id', type: 'long' }
    await client.admin().createTopics([{ name: 'orders' }])
    for (const [subject, type, schema] of [
      ['orders-value', 'AVRO', record('Order', id, { name: 'legacy', type: 'int', default: 0 })],
      [
        'orders-value',
        'AVRO',
        record('Order', id, { name: 'note', type: 'string', default: '', doc: MARKUP }),
      ],
      [
        'proto',
        'PROTOBUF',
        proto3('import "google/protobuf/timestamp.proto"; message Order { int64 id = 1; }'),
      ],
      [MARKUP, 'JSON', { type: 'object' }],
    ])
      await client
        .producer({ value: await client.schemas().serde({ subject, type, schema }) })
        .send({ topic: 'orders', value: { id: 2n ** 63n - 1n } })

    const page = await open(`http://${broker.bootstrap}/#/schemas`)
    const shoot = (name) => screenshot(page, name)
    await eventually(() => rows(page, 'Subjects')).toEqual([
      [MARKUP, 'JSON Schema', '1', '4'],
      ['orders-value', 'Avro', '2', '2'],
      ['proto', 'Protobuf', '1', '3'],
    ])
    await shoot('subjects')
    await page.getByRole('link', { name: 'orders-value' }).click()
    await eventually(() => page.locator('[data-change=added]').allTextContents()).toContainEqual(
      expect.stringContaining(MARKUP),
    )
    expect(await page.locator('[data-change=removed]').first().textContent()).toContain('legacy')
    await shoot('subject')
    await go(page, 'topics/orders/records')
    await eventually(
      async () =>
        (await rows(page, 'Records')).filter((cells) => cells[4].startsWith('{"id":9223372036854775807'))
          .length,
    ).toBe(4)
    await button(page, 'Open offset 2 of partition 0').click()
    await eventually(() => page.getByRole('region', { name: 'Value' }).textContent()).toMatch(
      /Schema 3.*"id": 9223372036854775807/s,
    )
    await shoot('record')
  }, 120_000)

  it("produces with the topic's schemas, and finds a key that has one in any partition", async () => {
    const { broker, client } = await start()
    await client.admin().createTopics([{ name: 'customers', partitions: 4 }])
    const id = { name: 'id', type: 'long' }
    const key = await client.schemas().serde({ subject: 'customers-key', schema: record('Key', id) })
    const value = await client.schemas().serde({ subject: 'customers-value', schema: record('Customer', id) })
    const records = Array.from({ length: 60 }, (_, id) => ({
      topic: 'customers',
      key: { id },
      value: { id },
    }))
    await client.producer({ key, value }).sendAll(records)
    const page = await open(`http://${broker.bootstrap}/#/topics/customers/records?from=oldest`)
    const form = await openAction(page, 'Produce record')
    await form.getByText('version 1 of customers-value').waitFor()
    await form.getByLabel('Key', { exact: true }).fill('{"id":9007199254740993}')
    await form.getByLabel('Value', { exact: true }).fill('{"idd":1}')
    await button(form, 'Produce').click()
    await form.getByText('has no field "idd"').waitFor()
    await screenshot(page, 'produce')
    await form.getByLabel('Value', { exact: true }).fill('{"id":-1}')
    await submit(form, 'Produce')
    await page.getByLabel('Search by').selectOption('key')
    for (const [text, found] of [
      ['{ "id": 9007199254740993 }', '{"id":-1}'],
      ...[1, 2, 3, 4].map((id) => [`{"id":${id}}`, `{"id":${id}}`]),
    ]) {
      await page.getByLabel('Key to find').fill(text)
      await eventually(async () => (await rows(page, 'Records')).map((cells) => cells[4])).toEqual([found])
    }
    await screenshot(page, 'key-search')
  }, 120_000)

  it('shows a value as it was produced, or refuses to produce it', async () => {
    const { broker, client } = await start()
    const page = await open(`http://${broker.bootstrap}/`)
    const first = seedFromEnv('exact values through the console')
    const money = { name: 'v', type: { type: 'bytes', logicalType: 'decimal', precision: 18, scale: 2 } }
    const cases = [
      { type: 'AVRO', schema: record('R', money), values: ['99999999999999.99'], rounds: null },
      ...[0, 1, 2, 3].map((index) => exactCase(first + index, undefined, 3)),
    ]
    // Half a surrogate pair is stored as U+FFFD, and the console shows the bytes of a payload with that character.
    const jsonOf = (cell) =>
      /^7b .*ef bf bd/.test(cell) ? Buffer.from(cell.replaceAll(' ', ''), 'hex').toString() : cell
    let count = 0
    for (const [index, one] of cases.entries()) {
      await client.admin().createTopics([{ name: `t${index}`, partitions: 1 }])
      await client.schemas().register(`t${index}-value`, { type: one.type, schema: one.schema })
      await go(page, `topics/t${index}/records`)
      await page.getByRole('heading', { name: `t${index}` }).waitFor()
      const accepted = []
      for (const value of one.values) {
        const form = await openAction(page, 'Produce record')
        await form.getByLabel('Value', { exact: true }).fill(`{"v":${value}}`)
        await button(form, 'Produce').click()
        const isRefused = () => form.getByText('Cannot encode').isVisible()
        await eventually(async () => (await isRefused()) || !(await form.isVisible())).toBe(true)
        if (await isRefused()) await submit(form, 'Cancel')
        else accepted.push(value)
      }
      const shown = async () =>
        (await rows(page, 'Records')).toSorted((a, b) => a[1] - b[1]).map((cells) => jsonOf(cells[4]))
      await eventually(async () =>
        (await shown()).map(
          (json, row) => (json.startsWith('{') && isKept(one, accepted[row], scalarOf(json))) || json,
        ),
      ).toEqual(accepted.map(() => true))
      count += accepted.length
    }
    expect(count).toBeGreaterThan(0)
  }, 180_000)

  it('registers a version only after it has shown the verdict', async () => {
    const { broker, client } = await start()
    const id = { name: 'id', type: 'long' }
    const page = await open(`http://${broker.bootstrap}/#/schemas`)
    const first = await openAction(page, 'Register schema')
    await first.getByRole('textbox', { name: 'Subject' }).fill('orders-value')
    await first.getByLabel('Schema', { exact: true }).fill('{')
    await first.getByText('invalid JSON').waitFor()
    await first.getByLabel('Schema', { exact: true }).fill(JSON.stringify(record('Order', id)))
    await first.getByText('Valid as the first version').waitFor()
    await submit(first, 'Register')
    await page.getByRole('link', { name: 'orders-value' }).click()
    const form = await openAction(page, 'Register version')
    const offer = async (field, verdict) => {
      await form
        .getByLabel('Schema', { exact: true })
        .fill(JSON.stringify(record('Order', id, field), null, 2))
      await form.getByText(verdict).waitFor()
      return button(form, 'Register').isEnabled()
    }
    await form.getByText('The same as version 1').waitFor()
    expect(await offer({ name: 'note', type: 'string' }, 'MISSING_DEFAULT_VALUE at Order.note')).toBe(false)
    await screenshot(page, 'register')
    expect(await offer({ name: 'note', type: 'string', default: '' }, /^Compatible$/)).toBe(true)
    await submit(form, 'Register')
    expect(await client.schemas().listVersions('orders-value')).toEqual([1, 2])

    const schema = {
      type: 'JSON',
      schema: '{"pattern":"(?i)a"}',
      references: [],
      metadata: { properties: { owner: MARKUP } },
    }
    const versions = [{ ...schema, subject: 'codes', version: 1, id: 9, isDeleted: false }]
    await client.schemas().import({ highestId: 9, settings: {}, subjects: [], versions })
    await go(page, 'schemas/codes')
    for (const text of ['Imported unchecked', MARKUP]) await page.getByText(text).waitFor()
    await screenshot(page, 'unchecked')
  }, 120_000)
})
