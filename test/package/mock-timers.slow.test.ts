/** The mock timers of `node:test` also replace those of `node:timers`, to which the bundles are bound. */
import { expect, it } from 'vitest'
import { run } from '../support/child-process.ts'
import { REPOSITORY } from '../support/repository.ts'

const ENABLE = 'mock.timers.enable({ now: Date.now() })'
const IMPORT = `const { startBroker } = await import('millrace/testing')`
const REQUIRE = `const { startBroker } = createRequire(process.cwd() + '/')('./dist/cjs/testing.cjs')`

it.each([
  ['before the import', ENABLE, IMPORT],
  ['after the import', IMPORT, ENABLE],
  ['before the CommonJS bundle loads', ENABLE, REQUIRE],
  ['after the CommonJS bundle has loaded', REQUIRE, ENABLE],
])('a broker and its client work and let the process end, with mock timers %s', async (_, first, second) => {
  const program = `
    import { createRequire } from 'node:module'
    import { mock } from 'node:test'
    ${first}
    ${second}
    const broker = await startBroker()
    const client = broker.client({ bootstrap: 'ws://' + broker.bootstrap })
    const { offset } = await client.producer({ lingerMs: 20 }).send({ topic: 'events', value: 'x' })
    await client.close()
    await broker.close()
    console.log('offset', offset)`
  const flags = ['--no-warnings', '--input-type=module', '-e', program]
  const { code, out, err } = await run(process.execPath, flags, { cwd: REPOSITORY })
  expect({ code, out: out.toString() }, err).toEqual({ code: 0, out: 'offset 0\n' })
})
