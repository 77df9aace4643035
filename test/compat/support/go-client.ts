/** The drivers that go/build.sh has built into the directory COMPAT_GO. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { CompatClient } from './capabilities.ts'
import { LineDriver } from './line-driver.ts'

export function goClient(name: string): Pick<CompatClient, 'missing' | 'open'> {
  const program = join(process.env['COMPAT_GO'] ?? '', name)
  return {
    missing: existsSync(program) ? null : 'COMPAT_GO has no built driver',
    open: (settings) => new LineDriver([program], settings),
  }
}
