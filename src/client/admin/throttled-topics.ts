/** Retries a change for the topics that `controller_mutation_rate` has throttled (KIP-599). The throttled attempt did not change them. */
import { backoffMs } from '../../base/backoff.ts'
import { errorCode } from '../../protocol/errors.ts'
import { pause } from '../abortable-waits.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'

interface Result {
  readonly name: string | null
  readonly errorCode: number
}

/** @returns The last result of each topic. A topic stays throttled if its wait would outlast the call's timeout. */
export async function retryThrottled<R extends Result>(
  requests: AdminRequests,
  attempted: string,
  options: AdminOptions,
  send: (
    isPending: (name: string) => boolean,
    options: AdminOptions,
  ) => Promise<readonly [results: readonly R[], throttleTimeMs: number]>,
): Promise<readonly R[]> {
  const { ports, config, monitor, closeSignal } = requests.cluster
  const deadlineMs = ports.clock.monotonicMs() + requests.timeoutMs(options)
  let [results, throttleTimeMs] = await send(() => true, options)
  for (let attempt = 1; ; attempt++) {
    const throttled = results.filter((result) => result.errorCode === errorCode('THROTTLING_QUOTA_EXCEEDED'))
    if (throttled.length === 0) return results
    const waitMs = Math.max(throttleTimeMs, backoffMs(config.backoff, attempt, ports.random))
    const timeoutMs = Math.floor(deadlineMs - ports.clock.monotonicMs() - waitMs)
    if (timeoutMs <= 0) return results
    monitor.retrying('admin', attempt, null)
    await pause(ports.clock, waitMs, attempted, options.signal, closeSignal)
    const pending = new Set(throttled.map(({ name }) => name))
    const [retried, nextMs] = await send((name) => pending.has(name), { ...options, timeoutMs })
    const byName = new Map(retried.map((result) => [result.name, result]))
    results = results.map((result) => byName.get(result.name) ?? result)
    throttleTimeMs = nextMs
  }
}
