/** Runs the samples of docs/applications/client.md in order with plain `node`. Only the broker's address is replaced. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { findSamples } from '../support/markdown.ts'

const root = join(import.meta.dirname, '../..')

it('every sample of the client guide prints what its comment shows, and exits', async () => {
  await using broker = await startBroker()
  const samples = findSamples(readFileSync(join(root, 'docs/applications/client.md'), 'utf8'))
  expect(samples.length).toBeGreaterThan(0)
  for (const { text } of samples) {
    const program = text.replace('localhost:9092', broker.bootstrap)
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ['--input-type=module', '--eval', program],
      { cwd: root, timeout: 60_000 },
    )
    expect(stdout.trim()).toBe(/(?:console\.log|return).* \/\/ (.*)/.exec(text)[1])
  }
})
