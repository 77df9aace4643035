/** What JSON stores of an object that has only getters, and what the client logs about it. */
import { expect, it, onTestFinished } from 'vitest'
import { json } from '../../../../src/index.ts'
import { simulate } from '../../../../src/testing.ts'
import { decode, encode } from '../../../schemas/support.ts'

/** A new class for each call, since a client warns once for each. */
function credentialsClass() {
  return class Credentials {
    #token = 'hunter2'
    get token() {
      return this.#token
    }
    get session() {
      throw new Error(`no session for ${this.#token}`)
    }
  }
}

async function start() {
  const world = await simulate({ brokers: 1 })
  onTestFinished(() => world.close())
  const client = world.client('app')
  await world.run(client.admin().createTopics([{ name: 'events', partitions: 1 }]))
  const send = (value, options = {}) => world.run(client.producer(options).send({ topic: 'events', value }))
  const warnings = () => world.said.filter(({ fields }) => fields.event?.startsWith('client.getter'))
  return { world, client, send, warnings }
}

it.each([
  ['a producer', ({ send }, value) => send(value, { value: json() })],
  ['keys', ({ world, client }, value) => world.run(client.keys({ value: json() }).put('k', value))],
  ['a direct call', ({ send }, value) => send(json().serialize(value))],
  ['JSON Schema', ({ send }, value) => send(encode('JSON', {}, value))],
])('warns once for each class and each getter that throws, through %s', async (_name, store) => {
  const scene = await start()
  const [First, Second] = [credentialsClass(), credentialsClass()]
  for (const value of [{ login: new First() }, [new First(), new First()], new First()])
    await store(scene, value)
  expect(scene.warnings()).toMatchObject([
    {
      message: expect.stringContaining("'session' of Credentials"),
      fields: { event: 'client.getter_failed' },
    },
    {
      message: expect.stringContaining('toJSON'),
      fields: { event: 'client.getters_stored', getters: 'token' },
    },
  ])
  await store(scene, { login: new Second() })
  expect(scene.warnings()).toHaveLength(4)
  expect(JSON.stringify(scene.warnings())).not.toContain('hunter2')
})

it('warns every client that stores a class, also if another has had the warning', async () => {
  const value = { login: new (credentialsClass())() }
  for (const scene of [await start(), await start()]) {
    await scene.send(value, { value: json() })
    expect(scene.warnings()).toHaveLength(2)
  }
})

it('leaves out a getter that throws, and names the option in its warnings', async () => {
  const { send, warnings } = await start()
  const value = { login: new (credentialsClass())() }
  const written = json().serialize(value)
  expect(written).toBe('{"login":{"token":"hunter2"}}')
  expect(decode('JSON', {}, encode('JSON', {}, value))).toEqual(JSON.parse(written))
  await send(written)
  expect(warnings().map(({ message }) => message.includes('json({ getters: false })'))).toEqual([true, true])
})

it('calls no getter with getters: false, and still refuses what would be lost', () => {
  let count = 0
  class Counted {
    get count() {
      return ++count
    }
  }
  const { serialize } = json({ getters: false })
  expect([serialize({ a: new Counted() }), serialize(new Counted()), count]).toEqual(['{"a":{}}', '{}', 0])
  expect(() => serialize({ a: new Map([[1, 2]]) })).toThrow('Map')
  expect(() => serialize({ a: Promise.resolve() })).toThrow('promise')
  expect(() => json({ getters: 'false' })).toThrow('Cannot use getters')
  expect(() => json({ getter: false })).toThrow("unknown option 'getter'")
})

it('json as a callback of map accepts items that are not options', () => {
  const serdes = [{ topic: 'orders' }, 'refunds'].map(json)
  expect(serdes.map(({ serialize }) => serialize({ a: 1 }))).toEqual(['{"a":1}', '{"a":1}'])
})

it('does not warn about toJSON, public fields or inherited data', async () => {
  const { send, warnings } = await start()
  class Chosen extends credentialsClass() {
    toJSON() {
      return {}
    }
  }
  class Public extends credentialsClass() {
    user = 'ada'
  }
  const written = json().serialize([new Chosen(), new Public(), Object.create({ n: 1 })])
  await send(written)
  expect([written, warnings()]).toEqual(['[{},{"user":"ada"},{"n":1}]', []])
})
