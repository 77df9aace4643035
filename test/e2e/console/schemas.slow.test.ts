/** The console's pages for schemas, and records decoded under its policy, which forbids generated code. */
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../../src/index.ts'
import { proto3, record } from '../../schemas/support.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { button, eventually, go, program, rows, useBrowser } from './support.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

skipUnless(program)('schemas in the console', () => {
  const open = useBrowser()

  it('lists subjects, shows differences as text, and decodes every format', async () => {
    const broker = await BrokerProcess.forTest({ directory: temporaryDirectory('console-schemas') })
    const client = new Client({ bootstrap: broker.bootstrap })
    onTestFinished(() => client.close())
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
    const shoot = (name) =>
      process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` })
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
})
