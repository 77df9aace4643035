/** Declares a test whose result counts in docs/reference/compatibility.md (matrix.ts). */
import { it } from 'vitest'
import type { CompatClient } from './capabilities.ts'
import type { Capability } from './capability-names.ts'

export function cell(client: CompatClient, capability: Capability, run: () => Promise<void>): void {
  const notRun = client.missing ?? client.cannot?.[capability] ?? null
  const title = notRun === null ? capability : `${capability} [${notRun}]`
  it.skipIf(notRun !== null)(title, { meta: { compat: { client: client.name, capability, notRun } } }, run)
}
