/**
 * Runs work under a lock. Each call queues a claim under a lease of its own; the oldest claim holds the lock, and its revision is
 * the token. Revoking the lease releases the lock, and so does its expiry.
 */
import { onAbort } from '../../base/on-abort.ts'
import { decodeUtf8Anew } from '../../bytes/utf8.ts'
import { abortable } from '../abortable-waits.ts'
import { checkOptions, show } from '../check-options.ts'
import { abortedError, throwIfAborted, toError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { CoordinationError, hasCode } from './coordination-error.ts'
import { badArgument, checkName, checkTtl, valueBytes } from './key-checks.ts'
import type { KeySession, LeasedKey, WireEntry } from './key-session.ts'
import type { HeldLock, LockClaim, LockOptions } from './key-types.ts'

const OPTIONS = { ttlMs: true, waitMs: true, signal: true, value: true } as const satisfies Record<
  keyof LockOptions,
  true
>

export async function runLocked<T>(
  session: KeySession,
  name: string,
  work: (lock: HeldLock) => T | Promise<T>,
  options: LockOptions,
): Promise<T> {
  checkName(name)
  checkOptions('the options of a lock', options, OPTIONS)
  if (typeof work !== 'function')
    throw badArgument(`Cannot lock ${show(name)}: ${show(work)}, expected a function`)
  const { lease, createRevision: token } = await acquire(session, name, options)
  const { stopSignal } = session
  const isLost = (): boolean => lease.hasEnded() || stopSignal.aborted
  const lost = (): CoordinationError => {
    const cause = toError((lease.signal.aborted ? lease.signal : stopSignal).reason)
    return new CoordinationError('LOCK_LOST', `Cannot keep lock ${show(name)}: ${cause.message}`, { cause })
  }
  const ending = new AbortController()
  const listeners = [
    onAbort(lease.signal, () => ending.abort(lost())),
    onAbort(stopSignal, () => ending.abort(lost())),
    onAbort(options.signal, () => ending.abort(options.signal!.reason)),
  ]
  try {
    throwIfAborted(options.signal, `Cannot lock ${show(name)}`)
    if (isLost()) throw lost()
    const result = await session.works.run(lease, () => work({ signal: ending.signal, token }))
    if (isLost()) throw lost()
    return result
  } catch (error) {
    // If the lock was lost, report that instead of the AbortError that the work threw in response to its signal.
    throw isLost() && toError(error).name === 'AbortError' ? lost() : error
  } finally {
    for (const forget of listeners) forget()
    ending.abort(RELEASED)
    // A closing client releases the lock itself, after it has flushed what the work has sent.
    if (!stopSignal.aborted) await lease.revoke()
    else if (lease.hasEnded()) lease.release()
    // If `close()` was called from a callback that runs under a lock, it has returned early and continues in the background
    // (`deferredClose`). The last lock callback to finish waits for it here, because the application may exit next, and has no
    // other promise that covers the release of the locks.
    const { count, deferredClose } = session.works
    if (count === 0 && deferredClose !== null) await deferredClose
  }
}

/** The abort reason that stops whatever the work has left running. One instance is shared, to avoid creating an error for every release. */
const RELEASED = new CoordinationError('LOCK_LOST', 'Cannot keep the lock: its work has ended')

export function claimOf({ createRevision: token, value, leaseId }: WireEntry): LockClaim {
  return { token, value: textOf(value), leaseId }
}

export function textOf(value: Uint8Array): string {
  return decodeUtf8Anew(value, 0, value.length)
}

/** Waits until the lock is held. A waiter whose lease ends, for example during an outage, joins the end of the queue again. */
async function acquire(session: KeySession, name: string, options: LockOptions): Promise<LeasedKey> {
  const { clock } = session.link.cluster.ports
  const { signal } = options
  const attempted = `Cannot lock ${show(name)}`
  const waitMs = options.waitMs === undefined ? Infinity : wholeNumber('waitMs', options.waitMs, 0)
  const deadlineMs = clock.monotonicMs() + waitMs
  const value = valueBytes(name, options.value ?? '')
  // With a limited wait, let this client's pending releases finish first. Otherwise the call could fail because the client's own
  // earlier key still holds the lock.
  const followsReleases = waitMs < Infinity
  const request = {
    attempted,
    name,
    value,
    ttlMs: checkTtl(options.ttlMs),
    isClaim: true,
    signal,
    followsReleases,
  }
  for (;;) {
    let claim: LeasedKey
    try {
      claim = await session.createLeased(request)
    } catch (error) {
      throwIfAborted(signal, attempted)
      if (hasCode(error, 'OUTCOME_UNKNOWN') && clock.monotonicMs() < deadlineMs) continue
      throw error
    }
    try {
      const isHeld = claim.isHolder || (await awaitTurn(session, claim, deadlineMs, attempted, signal))
      if (isHeld && !claim.lease.hasEnded()) return claim
    } catch (error) {
      claim.lease.release()
      throw error
    }
    await abortable(claim.lease.revoke(), attempted, signal)
    if (clock.monotonicMs() >= deadlineMs)
      throw new CoordinationError('LOCK_BUSY', `${attempted}: it was not free within ${waitMs} ms`)
  }
}

/**
 * Waits until this client's queued key (its claim) holds the lock.
 * @returns False if the key's lease has ended or the deadline has passed.
 */
async function awaitTurn(
  { link, poller }: KeySession,
  { key, lease }: LeasedKey,
  deadlineMs: number,
  attempted: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { clock } = link.cluster.ports
  const leftMs = deadlineMs - clock.monotonicMs()
  throwIfAborted(signal, attempted)
  if (leftMs <= 0 || lease.hasEnded()) return false
  const cleanups: (() => void)[] = []
  try {
    return await new Promise<boolean>((settle, fail) => {
      cleanups.push(poller.add({ key, settle, fail }))
      cleanups.push(onAbort(lease.signal, () => settle(false)))
      cleanups.push(onAbort(signal, () => fail(abortedError(attempted, signal!))))
      if (leftMs < Infinity) cleanups.push(clock.after(leftMs, () => settle(false)))
    })
  } finally {
    for (const cleanup of cleanups) cleanup()
  }
}
