/** Settings files on a real disk: encodings, data directories, and a broker started from a server.properties. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Client, startBroker } from '../../../src/index.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const directory = temporaryDirectory('settings')

async function explain(content, ...flags) {
  const path = join(directory, 'server.properties')
  writeFileSync(path, content)
  const { out } = await runCommand(['config', 'explain', '--given', '-o', 'json', '-c', path, ...flags])
  return Object.fromEntries(JSON.parse(out).map(({ name, value }) => [name, value]))
}

function start(text, options = {}) {
  return startBroker({
    file: { path: 'f', text: `listeners=any://127.0.0.1:0\n${text}` },
    logLevel: 'silent',
    ...options,
  })
}

const RACK = 'broker.rack=zürich\r\n'

it.each([
  ['UTF-16LE', Buffer.from(`\ufeff${RACK}`, 'utf16le')],
  ['UTF-16BE', Buffer.from(`\ufeff${RACK}`, 'utf16le').swap16()],
  ['ISO 8859-1 as Java writes it', Buffer.from('# Zürich\nbroker.rack=z\\u00fcrich', 'latin1')],
])('reads %s', async (_name, content) => expect(await explain(content)).toEqual({ 'broker.rack': 'zürich' }))

it('moves the advertised port of a server.properties with --port', async () => {
  const settings = await explain(
    'listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://a:9092',
    '--port',
    '7',
  )
  expect(settings['advertised.listeners']).toBe('PLAINTEXT://a:7')
})

it('keeps using data that is stored under the literal log.dir', async () => {
  const path = `${directory}/old`
  const text = `log.dir=${path} # data`
  const first = await start(text, { literalLogDir: true })
  await first.close()
  const lines = []
  await using second = await start(text, { logLevel: 'warn', logTo: (line) => lines.push(line) })
  expect(second.clusterId).toBe(first.clusterId)
  expect(existsSync(path)).toBe(false)
  expect(lines).toContainEqual(expect.stringContaining('event=config.warning'))
  expect(await explain(text)).toEqual({ 'log.dir': `${path} # data` })
})

it('leaves a directory that Kafka formatted untouched', async () => {
  const path = `${directory}/kafka`
  mkdirSync(path)
  writeFileSync(join(path, 'bootstrap.checkpoint'), '')
  await expect(start(`log.dirs=${path}`)).rejects.toThrow('Apache Kafka formatted it')
  for (const flag of ['--secure', '--brokers=2', '--processes=2']) {
    expect((await runCommand(['start', flag, '--data-dir', path])).err).toContain('Apache Kafka formatted it')
    expect(readdirSync(path)).toEqual(['bootstrap.checkpoint'])
  }
})

it.each(['', 'controller.quorum.voters=1@localhost:9093'])(
  'starts and restarts from a server.properties with %j',
  async (quorum) => {
    const text = `${quorum}
    process.roles=broker,controller
    listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
    controller.listener.names=CONTROLLER
    inter.broker.listener.name=PLAINTEXT
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
    socket.send.buffer.bytes=102400
    share.coordinator.state.topic.min.isr=1
    transaction.state.log.min.isr=1
    log.retention.hours=168
    log.dirs=${join(directory, `stock${quorum.length}`)}`
    {
      await using broker = await start(text)
      await using client = new Client({ bootstrap: `127.0.0.1:${broker.listeners[0].port}` })
      await client.admin().createTopics([{ name: 'orders' }])
    }
    await using broker = await start(text)
    expect(broker.image.topicsByName.has('orders')).toBe(true)
  },
)

it('sets a throttle rate that was unset', async () => {
  await using broker = await start('', { ephemeral: true })
  const flags = [
    '-c',
    'leader.replication.throttled.rate=12345',
    '-b',
    `127.0.0.1:${broker.listeners[0].port}`,
  ]
  expect((await runCommand(['broker', 'config', '1', ...flags])).out).toContain('12345')
})

it.each([true, false])(
  'admits the users of an image only if they preceded stored users (%s)',
  async (wereFirst) => {
    const text = `log.dirs=${join(directory, `users-${wereFirst}`)}\nlistener.security.protocol.map=ANY:SASL_PLAINTEXT`
    const image = {
      kafkaEnvironment: true,
      environment: new Map(Object.entries({ KAFKA_CLIENT_USERS: 'ada', KAFKA_CLIENT_PASSWORDS: 'pw' })),
    }
    const sasl = { mechanism: 'PLAIN', username: 'ada', password: 'pw' }
    {
      await using broker = await start(wereFirst ? text : `${text}\nsasl.bootstrap.users=ada=pw`, image)
      await using client = new Client({ bootstrap: `127.0.0.1:${broker.listeners[0].port}`, sasl })
      await client.admin().setUser('bob', { password: 'secret' })
    }
    await using broker = await start(text, image)
    await using client = new Client({ bootstrap: `127.0.0.1:${broker.listeners[0].port}`, sasl })
    if (wereFirst) await client.connect()
    else await expect(client.connect()).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' })
  },
)
