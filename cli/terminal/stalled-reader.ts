/**
 * Bounds the wait for the reader of a pipe, once a command has to end. A reader that is only slow still gets every line.
 *
 * Progress is measured by the socket's idle timeout, which also notices the progress within one large write. A pipe is a socket to
 * Node. Files and terminals are written synchronously, so nothing waits for them.
 */
import { Socket } from 'node:net'
import type { Writable } from 'node:stream'

/** A reader that takes nothing for this long has stalled. Node notices it within twice this time. */
const STALL_MS = 4000

const limited = new WeakSet<Writable>()
const stalled = new WeakSet<Writable>()
/** The pending wait of each stream. Writers share it, so that listeners do not pile up behind a reader. */
const drains = new WeakMap<Writable, Promise<void>>()

/** From now on, waits for these streams end when their reader stalls. */
export function limitWaits(...streams: readonly Writable[]): void {
  for (const stream of streams) {
    if (!(stream instanceof Socket) || limited.has(stream)) continue
    limited.add(stream)
    stream.setTimeout(STALL_MS).on('timeout', () => {
      if (stream.writableLength === 0) return
      stalled.add(stream)
      stream.write('', () => stalled.delete(stream))
      stream.emit('stalled')
    })
  }
}

/** Resolves when the stream can accept more, is closed, or has stalled. */
export function whenDrained(stream: Writable): Promise<void> {
  if (stalled.has(stream)) return Promise.resolve()
  const drain =
    drains.get(stream) ??
    new Promise<void>((resolve) => {
      const done = (): void => {
        stream.off('drain', done).off('close', done).off('stalled', done)
        drains.delete(stream)
        resolve()
      }
      stream.on('drain', done).on('close', done).on('stalled', done)
    })
  drains.set(stream, drain)
  return drain
}

/** Waits until all writes so far have ended. @returns False if the reader has stalled instead. */
export function whenFlushed(stream: Writable): Promise<boolean> {
  if (stalled.has(stream)) return Promise.resolve(false)
  return new Promise((resolve) => {
    const giveUp = (): void => resolve(false)
    stream.once('stalled', giveUp).write('', () => {
      stream.off('stalled', giveUp)
      resolve(true)
    })
  })
}
