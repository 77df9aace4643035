/** The table of workloads.ts at a quarter of its size, on a quarter of the heap. */
import { describe, it } from 'vitest'
import { runOnMillrace, WORKLOADS } from './workloads.ts'

describe.runIf(process.platform === 'linux').each([false, true])('A heap of 256 MB, ACLs: %s,', (hasAcls) => {
  it.each(Object.keys(WORKLOADS))(
    'accepts a quarter of %s',
    (name) => runOnMillrace(name, hasAcls, 0.25),
    300_000,
  )
})
