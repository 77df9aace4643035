/** Transactions and exactly-once processing from a page in Chromium. */
import { expect, it } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { openPage } from '../support/browser-page.ts'
import { chromium, skipUnless } from '../support/programs.ts'

const program = chromium()

skipUnless(program)('a page in Chromium', () => {
  it('commits, aborts and transforms', async () => {
    await using broker = await startBroker()
    const { report } = await openPage({
      command: program.command,
      policy: "default-src 'none'; script-src 'self'; connect-src ws://127.0.0.1:*",
      script: `
        import { done } from '/report.js'
        import { Client, text } from '/bundle/millrace.js'
        const client = new Client({ bootstrap: 'ws://${broker.bootstrap}' })
        await client.admin().createTopics([{ name: 'in', partitions: 1 }, { name: 'out', partitions: 1 }])
        const producer = client.producer({ transactionalId: 'page' })
        const aborted = await producer.beginTransaction()
        await aborted.send({ topic: 'in', value: 'aborted' })
        await aborted.abort()
        await producer.transaction((tx) => tx.send({ topic: 'in', value: 'committed' }))
        const options = { from: 'beginning', isolation: 'read_committed', value: text }
        client
          .consumer({ ...options, group: 'page', topics: ['in'], commit: 'manual' })
          .transform(producer, ({ value }) => ({ topic: 'out', value: value.toUpperCase() }))
        const first = await client.consumer({ ...options, topics: ['out'] }).records().next()
        await client.close()
        done(first.value.value)`,
    })
    expect(await report).toEqual({ value: 'COMMITTED', violations: [] })
  })
})
