/**
 * Schedules a shard's check for expired state, which starts once the other brokers have been consulted
 * (docs/development/faults.md W1).
 */
import type { ConfirmExpiry } from '../base/expiry.ts'
import type { Cancel } from '../env/index.ts'
import type { ShardContext } from './shard-context.ts'

export function scheduleExpiryCheck(
  { clock, confirmExpiry }: Pick<ShardContext<never, unknown>, 'clock' | 'confirmExpiry'>,
  delayMs: number,
  check: (confirm: ConfirmExpiry) => void,
): Cancel {
  let isCancelled = false
  const cancel = clock.after(delayMs, () => {
    if (confirmExpiry === undefined) check((own) => own)
    else
      void confirmExpiry().then((confirm) => {
        if (!isCancelled) check(confirm)
      })
  })
  return () => {
    isCancelled = true
    cancel()
  }
}
