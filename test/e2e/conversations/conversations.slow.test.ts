/**
 * Seeded conversations with the port of real broker processes. Whatever a peer sends, no broker stops or logs an unexpected error, a
 * valid HTTP request gets a response, and a closed connection is released. `ROUNDS` multiplies their number.
 */
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import { Client } from '../../../src/index.ts'
import { decodeResponse } from '../../../src/protocol/frame.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { RawClient } from '../../support/raw-client.ts'
import { secureSetup } from '../../support/secure-setup.ts'
import { seedFromEnv } from '../../support/seed.ts'
import { removeTemporaryDirectories, temporaryDirectory } from '../../support/temp-directory.ts'
import { RequestGenerator, TOPICS } from './requests.ts'
import { generateScript } from './scripts.ts'

const SEED = seedFromEnv('conversations')
const ROUNDS = Number(process.env['ROUNDS'] ?? 1)
const TIMEOUT_MS = 180_000 * ROUNDS
const AT_ONCE = 16
/** For a response that must come. A write may first wait for its own timeout. */
const RESPONSE_MS = 45_000
/** For one that need not: a request may be a long poll, or have no response. */
const POLL_MS = 100
const RESET = 'reset'
const SETTINGS = {
  'http.gateway.enable': 'true',
  'http.gateway.post.topics': '*',
  'http.gateway.stream.topics': '*',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
}

afterAll(removeTemporaryDirectories)

async function start(protocol, count) {
  const directory = temporaryDirectory('conversations')
  const { settings: secure, ca, username, password } = await secureSetup(directory)
  const usesSasl = protocol.startsWith('SASL')
  const isUsed = (key) =>
    key.startsWith('ssl.') ? protocol.endsWith('SSL') : usesSasl || key.startsWith('cluster.')
  const ports = await reservePorts(count)
  const settings = {
    ...SETTINGS,
    ...Object.fromEntries(Object.entries(secure).filter(([key]) => isUsed(key))),
    'listener.security.protocol.map': `any:${protocol}`,
    'cluster.id': 'fvPibgB87sRG_-gyOD6VAQ',
    'controller.quorum.voters': ports.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join(','),
    'default.replication.factor': String(count),
  }
  const brokers = await Promise.all(
    ports.map((port, index) =>
      BrokerProcess.forTest({
        directory: `${directory}/${index}`,
        port,
        settings: { ...settings, 'node.id': String(index + 1) },
      }),
    ),
  )
  const tls = protocol.endsWith('SSL') ? { ca } : undefined
  const login = usesSasl ? { username, password } : null
  const sasl = usesSasl ? { mechanism: 'PLAIN', ...login } : undefined
  const client = new Client({ bootstrap: brokers[0].bootstrap, tls, sasl })
  onTestFinished(() => client.close())
  await client.admin().createTopics(TOPICS.map((name) => ({ name, partitions: 2 })))
  return { brokers, tls, login, client }
}

/** @returns What the broker sent first, or `RESET` if the connection failed before that. */
async function play(random, port, tls, { steps, awaitsResponse, reads, ending }) {
  const raw = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true }).on(
    'error',
    () => undefined,
  )
  const isEncrypted = tls !== undefined && (awaitsResponse || random.chance(0.95))
  const socket = isEncrypted ? connectTls({ socket: raw, servername: 'localhost', ...tls }) : raw
  let wasReset = false
  socket.on('error', ({ code }) => (wasReset ||= code === 'EPIPE' || code === 'ECONNRESET'))
  const ended = new Promise((resolve) => socket.once('end', resolve).once('close', resolve))
  await Promise.race([
    ended,
    new Promise((resolve) => socket.once(isEncrypted ? 'secureConnect' : 'connect', resolve)),
  ])
  const first = new Promise((resolve) => (reads || awaitsResponse) && socket.once('data', resolve))
  let unsent = []
  for (const step of [...steps, 0]) {
    if (typeof step !== 'number') unsent.push(step)
    else {
      // Parts without a pause between them arrive in one read.
      if (unsent.length > 0) socket.write(Buffer.concat(unsent))
      unsent = []
      await sleep(step)
    }
  }
  if (awaitsResponse) await Promise.race([first, ended, sleep(RESPONSE_MS, '', { ref: false })])
  await sleep(random.pick([0, 5, 30]))
  const received = await Promise.race([first, wasReset ? RESET : ''])
  if (ending === 'half-close')
    await Promise.race([new Promise((resolve) => socket.end(resolve)).then(() => sleep(20)), ended])
  else if (ending === 'reset' && !raw.destroyed) raw.resetAndDestroy()
  socket.destroy()
  raw.destroy()
  return String(received)
}

/** Runs `work` for each index, several at once, until one fails or a broker has stopped. */
async function runAll(brokers, count, work) {
  let next = 0
  const isHealthy = () => brokers.every(({ isRunning }) => isRunning)
  const outcomes = await Promise.allSettled(
    Array.from({ length: AT_ONCE }, async () => {
      while (next < count && isHealthy()) await work(next++)
    }),
  )
  if (!isHealthy()) await Promise.race(brokers.map(({ exited }) => exited))
  const logs = brokers.flatMap(({ log }) => log)
  expect(isHealthy(), `Conversation ${next - AT_ONCE} to ${next}:\n${logs.slice(-25).join('\n')}`).toBe(true)
  expect(logs.filter((line) => / ERROR |Warning:/.test(line))).toEqual([])
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}

describe.each(['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'])('a %s port', (protocol) => {
  it('survives any conversation, and responds to valid HTTP requests', { timeout: TIMEOUT_MS }, async () => {
    const { brokers, tls, login, client } = await start(protocol, 1)
    const requests = new RequestGenerator()
    const statuses = new Set()
    await runAll(brokers, 500 * ROUNDS, async (index) => {
      const random = new Prng(SEED, `${protocol} ${index}`)
      const script = generateScript(random, login, requests)
      let received = await play(random, brokers[0].port, tls, script)
      // Frames before the response violate RFC 6455, 4.1. They can cause a reset that overtakes it, so the upgrade is repeated alone.
      if (received === RESET && script.awaitsResponse && script.upgrade !== null)
        received = await play(random, brokers[0].port, tls, { ...script, steps: [script.upgrade] })
      const text = JSON.stringify(script.steps.map((step) => String(step).slice(0, 600)))
      if (script.awaitsResponse) expect(received, text).toMatch(/^HTTP\/1\.1 \d{3} /)
      statuses.add(received.slice(0, 12))
    })
    expect([...statuses]).toEqual(expect.arrayContaining(['HTTP/1.1 101', 'HTTP/1.1 200', 'HTTP/1.1 400']))
    await client.close()
    // A connection that was not released would keep it from stopping cleanly.
    await brokers[0].stop()
  })
})

it('no Kafka request stops a broker of three', { timeout: TIMEOUT_MS }, async () => {
  const { brokers } = await start('PLAINTEXT', 3)
  const requests = new RequestGenerator()
  const { network } = nodeEnv()
  const options = { timeoutMs: RESPONSE_MS, messageBytesMax: 2 ** 27, sendHighWaterBytes: 2 ** 20 }
  const answered = new Set()
  await runAll(brokers, 400 * ROUNDS, async (index) => {
    const random = new Prng(SEED, `requests ${index}`)
    // A broker forwards the requests of a WebSocket to the right one.
    const url = `${random.pick(['tcp', 'ws', 'ws'])}://${random.pick(brokers).bootstrap}`
    const client = new RawClient(await network.connect(url, options))
    for (let count = 0; count < 30; count++) {
      const { name, version, frame } = requests.next(random)
      client.send(frame)
      const response = await Promise.race([client.receive().catch(() => null), sleep(POLL_MS, null)])
      if (response === null) break
      requests.remember(decodeResponse(name, version, response).body)
      answered.add(name)
    }
    client.close()
  })
  expect([...answered]).toEqual(expect.arrayContaining(['Produce', 'JoinGroup', 'ShareFetch', 'EndTxn']))
})
