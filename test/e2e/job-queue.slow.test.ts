import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { REPOSITORY } from '../support/repository.ts'

it(
  'examples/job-queue.mjs keeps order, IDs, delays and ticks through three kills',
  { timeout: 240_000 },
  async () => {
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [join(REPOSITORY, 'examples/job-queue.mjs')],
      { timeout: 230_000 },
    )
    expect(stdout.trim().split('\n')).toEqual([
      'Before the first worker: delayed, waiting',
      ...[1, 2, 3].map((id) => `Killed broker ${id}; 40 of 40 repeated sends were duplicates`),
      'Each account was charged 30 times, in order',
      'The reminder outlasted retention and was not early',
      expect.stringMatching(/^The schedule sent [1-9]\d* ticks, each once$/),
      'Cancelled 1, dropped 0, expired 0; dead letter: {"kind":"fax"}',
    ])
  },
)
