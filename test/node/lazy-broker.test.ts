/** What the built `millrace` loads at once, and the `Broker` export that stands in for the class until it is loaded. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { Broker, startBroker } from '../../src/index.ts'
import { REPOSITORY } from '../support/repository.ts'

it('importing the package loads neither the broker nor another package', () => {
  const specifiers = new Set(['./index.js'])
  let code = ''
  for (const specifier of specifiers) {
    if (!specifier.startsWith('./')) continue
    const text = readFileSync(join(REPOSITORY, 'dist/lib', specifier), 'utf8')
    for (const [, next] of text.matchAll(/^(?:import|export) (?:[^"\n]*from )?"([^"]+)";$/gm))
      specifiers.add(next)
    code += text
  }
  expect([...specifiers].filter((one) => !/^(\.\/|node:)/.test(one))).toEqual([])
  const classes = [
    'GroupConsumer',
    'LogManager',
    'NodeListener',
    'NodeFileSystem',
    'SchemaSerdes',
    'ValueReader',
  ]
  expect(classes.filter((name) => new RegExp(`\\b${name} = class\\b`).test(code))).toEqual(['GroupConsumer'])
})

it('a started broker is an instance of the exported class', async () => {
  expect({} instanceof Broker).toBe(false)
  const broker = await startBroker({
    ephemeral: true,
    logLevel: 'silent',
    flags: flagsOf({ listeners: 'any://127.0.0.1:0' }),
  })
  await broker.close()
  expect(broker).toBeInstanceOf(Broker)
  expect(Object.getPrototypeOf(broker)).toBe(Broker.prototype)
  expect(Broker.name).toBe('Broker')
})
