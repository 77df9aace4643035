/** Commands that get SIGTERM while the reader of their output is stalled or slow. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Client } from '../../src/index.ts'
import { MAIN } from '../support/broker-process.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

function launch(...words) {
  const child = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'pipe'] })
  onTestFinished(() => child.kill('SIGKILL'))
  return child
}

/** Starts a broker whose process logs 600 kB at the first SIGTERM, which is more than a pipe holds. */
async function start(...flags) {
  const flood = `process.once('SIGTERM', () => { for (let n = 0; n < 600; n++) process.stderr.write('x'.repeat(999) + '\\n') })`
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(flood)}`]
  const place = ['--data-dir', temporaryDirectory('stalled'), '--port', '0', '-o', 'json']
  const child = launch(...preload, MAIN, 'start', ...place, ...flags)
  const [line] = await once(child.stdout, 'data')
  return { child, place: JSON.parse(line) }
}

async function stop(child) {
  child.kill('SIGTERM')
  return Promise.race([once(child, 'exit'), sleep(25_000, 'still running', { ref: false })])
}

it.each([[[]], [['--log-format', 'json']], [['--brokers', '1']]])(
  'a broker with the flags %j stops although its log is not read',
  async (flags) => {
    expect(await stop((await start(...flags)).child)).toEqual([0, null])
  },
  60_000,
)

it('a slow reader gets every line', async () => {
  const { child } = await start()
  const stopped = stop(child)
  let log = ''
  // Read 70 kB a second. The size of a chunk depends on the version of Node.
  for await (const chunk of child.stderr) await sleep((log += chunk).length < 550_000 ? chunk.length / 70 : 0)
  expect(await stopped).toEqual([0, null])
  expect(log.match(/^x{999}$/gm)).toHaveLength(600)
  expect(log).toMatch(/Stopped cleanly.*\n$/)
}, 60_000)

it('a consumer stops although its output is not read, and commits no unwritten record', async () => {
  const { place } = await start()
  const bootstrap = `127.0.0.1:${place.listeners[0].port}`
  await using client = new Client({ bootstrap })
  await client.admin().createTopics([{ name: 'large', partitions: 1 }])
  await client.producer().send({ topic: 'large', value: 'x'.repeat(900_000) })
  const child = launch(MAIN, 'consume', 'large', '--group', 'g', '--from', 'earliest', '-b', bootstrap)
  await once(child.stdout, 'readable')
  expect(await stop(child)).toEqual([0, null])
  const [{ offsets }] = await client.admin().listGroupOffsets(['g'])
  expect(offsets.filter(({ offset }) => offset > 0)).toEqual([])
}, 60_000)
