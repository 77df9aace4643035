/** The installed package under Jest, jsdom and the oldest TypeScript. Needs a registry. */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { REPOSITORY } from '../support/repository.ts'
import { emptyProject, packCheckout, succeed } from './installation.ts'

vi.setConfig({ testTimeout: 900_000, hookTimeout: 900_000 })

const TOOLS = [
  'jest@30.2.0',
  'jest-environment-jsdom@30.2.0',
  'jsdom@26.1.0',
  'typescript@5.9.3',
  '@types/node@20.19.43',
  'vitest@4.1.12',
]

describe('an application', () => {
  let project
  const tool = (name, ...args) => succeed(project, join(project, 'node_modules/.bin', name), ...args)

  beforeAll(async () => {
    project = emptyProject()
    await succeed(project, 'npm', 'install', '--ignore-scripts', await packCheckout(), ...TOOLS)
    cpSync(join(import.meta.dirname, 'fixtures'), project, { recursive: true })
  })

  it.each(['real', 'fake'])('tests under CommonJS Jest with %s timers', async (timers) => {
    const config = {
      testMatch: ['<rootDir>/jest.cjs'],
      testTimeout: 120_000,
      fakeTimers: { enableGlobally: timers === 'fake' },
    }
    expect((await tool('jest', '--config', JSON.stringify(config))).err).toContain('6 passed, 6 total')
  })

  it.each(['real', 'fake'])('tests under Jest with jsdom and %s timers', async (timers) => {
    const config = {
      testMatch: ['<rootDir>/jest-jsdom.cjs'],
      testEnvironment: 'jsdom',
      testTimeout: 120_000,
      fakeTimers: { enableGlobally: timers === 'fake' },
    }
    expect((await tool('jest', '--config', JSON.stringify(config))).err).toContain('10 passed, 10 total')
  })

  it('tests under vitest with jsdom', async () => {
    const { out } = await tool(
      'vitest',
      'run',
      'jsdom.spec.mjs',
      '--environment=jsdom',
      '--testTimeout=120000',
    )
    expect(out).toContain('10 passed (10)')
  })

  it('type-checks a service with the oldest TypeScript that the manual names, and with a recent one', async () => {
    const manual = readFileSync(join(REPOSITORY, 'docs/applications/api.md'), 'utf8')
    const [, oldest] = /TypeScript (\d+\.\d+) or later/.exec(manual)
    const compiler = emptyProject()
    await succeed(compiler, 'npm', 'install', '--ignore-scripts', `typescript@~${oldest}.0`)
    const strict = '--noEmit --strict --exactOptionalPropertyTypes --target es2022 --types node'
    const check = async (root, flags) =>
      (await succeed(project, join(root, 'node_modules/.bin/tsc'), ...`${strict} ${flags}`.split(' '))).out
    expect(await check(compiler, '--module commonjs --moduleResolution node10 typed.cts')).toBe('')
    for (const root of [compiler, project])
      expect(await check(root, '--module nodenext typed-service.mts')).toBe('')
  })
})
