/** The streams port over `node:stream`. */
import { finished, type Writable } from 'node:stream'
import type { NodeStreams, StreamWriter } from '../streams.ts'

/**
 * Matches the stack frames of `pipeline`, `Readable.from` and `ReadableStream.from`. They use an iterable exactly as `for await`
 * does, so only the stack distinguishes them. The stack is read once per loop.
 */
const READ_AHEAD_FRAME = /pumpTo\w+ \(node:|node:internal\/streams\/from:|readableStreamFromIterable \(node:/
/** Only the nearest frame of Node's own code counts. A loop that starts in a stream's callback has another one first. */
const NODE_FRAME = /^ +at (?:.* \()?node:(?!internal\/(?:process\/task_queues|webstreams\/util)).*$/m
const STACK_FRAMES = 20

export const nodeStreams: NodeStreams = {
  writerOf: (destination: unknown) => writerOf(destination as Writable),
  isCaller() {
    const limit = Error.stackTraceLimit
    Reflect.set(Error, 'stackTraceLimit', STACK_FRAMES) // Use `Reflect.set`, because a plain assignment throws under --frozen-intrinsics.
    const { stack = '' } = new Error()
    Reflect.set(Error, 'stackTraceLimit', limit)
    return READ_AHEAD_FRAME.test(NODE_FRAME.exec(stack)?.[0] ?? '')
  },
}

function writerOf(stream: Writable): StreamWriter {
  const isStdio = stream === process.stdout || stream === process.stderr
  /** The writes in flight. They are failed when the stream ends, because a destroyed stream may never call back. */
  const pending = new Set<(error: Error) => void>()
  let unwatch = (): void => undefined
  const closed = new Promise<void>((resolve, reject) => {
    unwatch = finished(stream, { readable: false }, (error) => {
      for (const fail of pending) fail(error ?? new Error('Cannot write to the stream: it has ended'))
      if (error) reject(error)
      else resolve()
    })
  })
  return {
    closed,
    write: (chunk) =>
      new Promise((resolve, reject) => {
        pending.add(reject)
        stream.write(chunk, (error) => {
          pending.delete(reject)
          if (error) reject(error)
          // Check whether the stream was destroyed, because a socket reports success even for a write that its destruction cancelled.
          else if (stream.destroyed)
            reject(stream.errored ?? new Error('Cannot write to the stream: it was destroyed'))
          else resolve()
        })
      }),
    async close() {
      if (isStdio) return
      stream.end()
      await closed
    },
    async abort() {
      if (!isStdio) stream.destroy()
    },
    releaseLock() {
      // Keep the listeners on a failed stream, which may still emit 'error'.
      if (!stream.destroyed && !stream.errored) unwatch()
    },
  }
}
