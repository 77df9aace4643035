/**
 * The sending half of a connection on a real socket, for both transports: gathers what one turn of the event loop
 * sends, and writes it at the turn's end, or earlier if many messages are queued.
 *
 * - Runs of small pieces are copied together; large ones are written as they are, all under one cork, so that the
 *   kernel gets them in one gathered call. A stream write costs Node about 1 µs and its request object regardless of size, and a
 *   copy of 1 KiB costs about 50 ns. From about 2 KiB on, the copy costs more.
 * - A frame is always given to the socket whole within one synchronous stretch, so control frames that `ws` writes on
 *   its own (pong, close) can only come between frames.
 * - `bufferedBytes` counts what is gathered and what the socket has not handed to the operating system.
 * - On Windows, libuv passes a whole write to one overlapped `WSASend`, and lowers its queue size only when all of it has completed
 *   (`uv__tcp_write` and `uv__process_tcp_write_req` in src/win/tcp.c). A slow reader would look stalled. There, large pieces are
 *   sliced and the socket writes one piece at a time, so that each completed slice counts as progress.
 */
import type { Socket } from 'node:net'
import type { Clock } from '../clock.ts'

/** Pieces up to this size are copied together. */
const SMALL_BYTES = 1024
/** Small pieces are copied into blocks of this size. The unused rest of a block is reused in the next turn. */
const BLOCK_BYTES = 16 * 1024
/**
 * Once this many messages are queued, they are sent without waiting for the end of the turn. The peer then
 * works on them while the rest are built. Otherwise all requests in flight would move in lockstep, and each
 * side would idle while the other works.
 */
const GATHERED_MAX = 64
/** The largest write on Windows. A reader must take this much within the stall timeout. */
const SLICE_BYTES = 256 * 1024
/** The longest frame header: a masked WebSocket frame with a 64-bit length. */
export const HEADER_BYTES_MAX = 14

/** Writes the header of a frame at `position` of `target`, where there is room, and returns where it ends. */
export type WriteHeader = (target: Uint8Array, position: number, messageBytes: number) => number

const EMPTY = Buffer.alloc(0)

export class SocketWriter {
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #highWaterBytes: number
  readonly #onDrain: () => void
  #writeHeader: WriteHeader
  readonly #isSlicing: boolean
  #gathered: Uint8Array[] = []
  /**
   * The buffer into which small pieces of messages are copied together. The range `[#blockStart, #blockEnd)` has not been added
   * to `#gathered` yet.
   */
  #block = EMPTY
  #blockStart = 0
  #blockEnd = 0
  #gatheredBytes = 0
  #gatheredCount = 0
  /** The `whenWritten` callbacks that wait for the next flush. */
  #callbacks: (() => void)[] = []
  #isOverHighWater = false
  #endsAfterFlush: (() => void) | null = null
  /** For `isStalled`: the unsent bytes at its last call, and the time since which that number has not changed. */
  #lastUnsentBytes = 0
  #unsentSinceMs = 0

  constructor(
    socket: Socket,
    clock: Clock,
    highWaterBytes: number,
    writeHeader: WriteHeader,
    onDrain: () => void,
    isSlicing = process.platform === 'win32',
  ) {
    this.#socket = socket
    this.#clock = clock
    this.#highWaterBytes = highWaterBytes
    this.#writeHeader = writeHeader
    this.#onDrain = onDrain
    this.#isSlicing = isSlicing
    // Remove `_writev`, so that the stream does not merge the queued slices. Queuing them here instead would let `ws` write into
    // the middle of a frame.
    if (isSlicing) Object.assign(socket, { _writev: null })
  }

  get bufferedBytes(): number {
    return this.#gatheredBytes + this.#socket.writableLength
  }

  /** Queues a message as one frame. */
  write(message: readonly Uint8Array[]): void {
    if (this.#gatheredCount === GATHERED_MAX) this.flush()
    if (this.#gatheredBytes === 0) this.#clock.endOfTurn(() => this.flush())
    let messageBytes = 0
    for (const piece of message) messageBytes += piece.length
    this.#makeRoom(HEADER_BYTES_MAX)
    const headerStart = this.#blockEnd
    this.#blockEnd = this.#writeHeader(this.#block, headerStart, messageBytes)
    this.#gatheredBytes += messageBytes + this.#blockEnd - headerStart
    for (const piece of message) {
      if (piece.length > SMALL_BYTES) {
        this.#closeRun()
        this.#gathered.push(piece)
        continue
      }
      this.#makeRoom(piece.length)
      this.#block.set(piece, this.#blockEnd)
      this.#blockEnd += piece.length
    }
    if (this.bufferedBytes > this.#highWaterBytes) this.#isOverHighWater = true
    this.#gatheredCount++
  }

  /** Sends the first byte of the next frame's header now. If that byte turns out not to be 0, the socket is destroyed. */
  beginNextHeader(): void {
    this.flush()
    this.#socket.write(new Uint8Array(1))
    const writeHeader = this.#writeHeader
    this.#writeHeader = (target, position, messageBytes) => {
      this.#writeHeader = writeHeader
      const end = writeHeader(target, position, messageBytes)
      if (target[position] !== 0) this.#socket.destroy()
      target.copyWithin(position, position + 1, end)
      return end - 1
    }
  }

  flush(): void {
    if (this.#gatheredBytes === 0) return
    this.#closeRun()
    const gathered = this.#gathered
    this.#gathered = []
    this.#gatheredCount = 0
    this.#gatheredBytes = 0
    if (!this.#socket.destroyed) this.#writeAll(this.#isSlicing ? gathered.flatMap(slice) : gathered)
    this.#endsAfterFlush?.()
  }

  /** Call directly after `write`. Calls `callback` once the operating system has that message; never if the socket is destroyed first. */
  whenWritten(callback: () => void): void {
    this.#callbacks.push(callback)
  }

  /** Runs `end` once everything sent so far has been given to the socket. */
  afterFlush(end: () => void): void {
    if (this.#gatheredBytes === 0) end()
    else this.#endsAfterFlush = end
  }

  /**
   * Whether the peer has read none of the queued bytes for `stallMs`. Progress within one large write shows
   * only in libuv's queue, which is also what Node's own socket timeouts look at.
   */
  isStalled(nowMs: number, stallMs: number): boolean {
    const unsent = this.#socket.writableLength + writeProgress(this.#socket)
    if (unsent !== this.#lastUnsentBytes || this.#socket.writableLength === 0) {
      this.#lastUnsentBytes = unsent
      this.#unsentSinceMs = nowMs
    }
    return nowMs - this.#unsentSinceMs >= stallMs
  }

  /**
   * Starts a new block if `bytes` do not fit. A block is never overwritten, because the socket may still be sending an earlier
   * turn's bytes.
   */
  #makeRoom(bytes: number): void {
    if (this.#blockEnd + bytes <= this.#block.length) return
    this.#closeRun()
    this.#block = Buffer.allocUnsafeSlow(BLOCK_BYTES) // A `Buffer`, because the stream would otherwise wrap each piece in one.
    this.#blockStart = 0
    this.#blockEnd = 0
  }

  /** Queues the small pieces that were copied into the block so far as one piece. */
  #closeRun(): void {
    if (this.#blockEnd === this.#blockStart) return
    this.#gathered.push(this.#block.subarray(this.#blockStart, this.#blockEnd))
    this.#blockStart = this.#blockEnd
  }

  #writeAll(pieces: readonly Uint8Array[]): void {
    const socket = this.#socket
    const last = pieces.length - 1
    if (last > 0) socket.cork()
    for (let index = 0; index < last; index++) socket.write(pieces[index]!)
    // A callback costs a tick, so it is added only if a sender is waiting for it.
    if (this.#callbacks.length > 0) socket.write(pieces[last]!, this.#afterWrite(this.#callbacks.splice(0)))
    else socket.write(pieces[last]!, this.#isOverHighWater ? this.#onWritten : undefined)
    if (last > 0) socket.uncork()
  }

  #afterWrite(callbacks: readonly (() => void)[]): (error?: Error | null) => void {
    return (error) => {
      // Skip the callbacks if the socket was destroyed: it completes its writes early, even without an error, while libuv may
      // still refer to their buffers.
      if (!error && !this.#socket.destroyed) for (const callback of callbacks) callback()
      this.#onWritten()
    }
  }

  readonly #onWritten = (): void => {
    if (!this.#isOverHighWater || this.bufferedBytes > this.#highWaterBytes / 4) return
    this.#isOverHighWater = false
    this.#onDrain()
  }
}

function slice(piece: Uint8Array): Uint8Array[] {
  return Array.from({ length: Math.ceil(piece.length / SLICE_BYTES) }, (_, index) =>
    piece.subarray(index * SLICE_BYTES, (index + 1) * SLICE_BYTES),
  )
}

interface StreamHandle {
  readonly writeQueueSize?: number
  readonly bytesWritten?: number
  /** The TCP handle below a TLS handle. */
  readonly _parent?: StreamHandle
}

/** A number that decreases whenever the kernel takes part of the current write; 0 if the runtime does not expose it. */
function writeProgress(socket: Socket): number {
  const handle = (socket as { _handle?: StreamHandle | null })._handle
  const tcp = handle?._parent
  // For TLS, measure the underlying TCP handle. The TLS handle's own queue size stays constant during a write, while it feeds the
  // TCP handle in several parts.
  if (tcp !== undefined) return (tcp.writeQueueSize ?? 0) - (tcp.bytesWritten ?? 0)
  return handle?.writeQueueSize ?? 0
}
