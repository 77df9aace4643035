/** The systemd unit, as far as it can be checked without running systemd. */
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { run } from '../../support/child-process.ts'
import { skipUnless } from '../../support/programs.ts'
import { DEPLOY, tool } from './support.ts'

skipUnless(tool('systemd-analyze'))('the systemd unit', () => {
  it('passes systemd-analyze verify', async () => {
    const { code, err } = await run('systemd-analyze', ['verify', join(DEPLOY, 'systemd/millrace.service')])
    // An unknown key is only a warning, and other units of the machine may have warnings of their own.
    expect(err).not.toContain('millrace.service')
    expect(code, err).toBe(0)
  })
})
