/** Handlers that block the event loop or hang, with a broker in another process. */
import { execFileSync } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { BrokerProcess, MAIN } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const CALL_COUNT = 4
const BLOCK_MS = 1_500

const LOOPS = {
  runBatches: (member, call, signal) => member.runBatches(call, { signal, recordsMax: 1 }),
  orderByKey: (member, call, signal) => member.run(call, { signal, orderByKey: true }),
  run: (member, call, signal) => member.run(call, { signal }),
  async records(member, call, signal) {
    const records = member.records()
    while (!signal.aborted) call(await records.next())
  },
}

it.each(Object.keys(LOOPS))('%s completes a commit between two blocking calls', async (loop) => {
  const settings = { 'offsets.topic.num.partitions': '1' }
  const { bootstrap } = await BrokerProcess.forTest({ directory: temporaryDirectory('blocking'), settings })
  const client = new Client({ bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  await client.admin().createTopics([{ name: 't', partitions: 1 }])
  await client.producer().sendAll(Array.from({ length: CALL_COUNT }, () => ({ topic: 't', value: 'x' })))
  const [stop, committed] = [new AbortController(), []]
  const call = () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCK_MS)
    const json = execFileSync(process.execPath, [
      MAIN,
      'group',
      'describe',
      'g',
      '--output',
      'json',
      '-b',
      bootstrap,
    ])
    if (committed.push(Number(/"committed\w*": ?(\d+)/.exec(json)?.[1] ?? 0)) === CALL_COUNT) stop.abort()
  }
  await LOOPS[loop](client.consumer({ group: 'g', topics: ['t'], from: 'beginning' }), call, stop.signal)
  expect(committed).toEqual([0, 1, 2, 3])
})

it('lets the process exit after close(), although a call hangs', async () => {
  const settings = { 'offsets.topic.num.partitions': '1' }
  const { bootstrap } = await BrokerProcess.forTest({ directory: temporaryDirectory('exit'), settings })
  const program = `
    const { Client, silentLogger } = await import(process.argv[1])
    const client = new Client({ bootstrap: '${bootstrap}', logger: silentLogger })
    await client.admin().createTopics([{ name: 't', partitions: 1 }])
    await client.producer().sendAll(['a', 'b', 'c'].map((key) => ({ topic: 't', key, value: key })))
    const handler = ({ offset }) => {
      if (offset === 2) void client.close()
      return new Promise((resolve) => offset !== 1 && setTimeout(resolve, 100))
    }
    const member = client.consumer({ group: 'g', topics: ['t'], from: 'beginning' })
    void member.run(handler, { orderByKey: true, drainTimeoutMs: 2000 }).then(() => console.log('ended'))`
  const library = new URL('../lib/index.js', pathToFileURL(MAIN)).href
  const args = ['--input-type=module', '--eval', program, library]
  expect(execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 25_000 })).toBe('ended\n')
})
