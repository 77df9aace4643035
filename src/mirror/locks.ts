/** The locks of a mirror, in the target's key store. Copying records is safe without them; they keep instances from duplicating work. */
import { MIRROR_KEY_PREFIX } from '../base/mirror-keys.ts'
import type { Side } from './side.ts'
import { hasCode } from '../client/keys/coordination-error.ts'
import { finding, MirrorError } from './findings.ts'

/**
 * How long to wait for the lock that serializes changes to a mirror's topics and group offsets. It is longer than a round of
 * copying group offsets usually takes.
 */
const WAIT_MS = 60_000

interface Holder {
  readonly mirror: string
  readonly target: Side
  readonly signal: AbortSignal
}

/** Runs `work` while holding the lock that makes this instance the active one. */
export function whileActive<T>(
  { mirror, target, signal }: Holder,
  instance: string,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return target.client.lock(`${MIRROR_KEY_PREFIX}${mirror}/active`, (held) => work(held.signal), {
    signal,
    value: instance,
  })
}

/**
 * Runs `work` under the lock that serializes a mirror's changes at the target. The lock is held while group offsets or new
 * visible end offsets are written, and while a command changes the mirror state of topics, so that no stale group offset is
 * written after a switch.
 */
export function exclusively<H extends Holder, T>(
  holder: H,
  work: (holder: H) => Promise<T>,
  waitMs = WAIT_MS,
): Promise<T> {
  const { mirror, target, signal } = holder
  const name = `${MIRROR_KEY_PREFIX}${mirror}/change`
  return target.client
    .lock(name, (held) => work({ ...holder, signal: held.signal }), { signal, waitMs })
    .catch((error: unknown) => {
      if (!hasCode(error, 'OUTCOME_UNKNOWN')) throw error
      const message =
        'Cannot use the target’s key store: it does not respond. Its first use needs enough live brokers for its replicas'
      throw new MirrorError([finding('target-unavailable', 'the key store', message)])
    })
}
