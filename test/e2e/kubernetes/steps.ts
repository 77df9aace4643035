/** Suites whose tests are steps on one release. */
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest'
import { Release } from './release.ts'
import { STEP_MS_MAX } from './test-node.ts'

/** Gives the suite a namespace. After a failure, its state is printed and the later steps are skipped, as each would wait in vain. */
export function useRelease(namespace: string, receive: (release: Release) => void): void {
  let release: Release
  let hasFailed = false
  beforeAll(async () => {
    release = await Release.prepare(namespace)
    receive(release)
  }, STEP_MS_MAX)
  beforeEach(({ skip }) => skip(hasFailed, 'an earlier step failed'))
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return
    hasFailed = true
    await release.report()
  })
  afterAll(() => release?.remove(), STEP_MS_MAX)
}
