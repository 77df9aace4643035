/**
 * Reads from a socket directly, bypassing its stream.
 *
 * Node makes a buffer of 64 KiB for every read, and what belongs to a larger message is then copied out of
 * it. V8 counts the buffers, and starts a marking pass over its heap for every few of them: 40 times while a
 * consumer read 512 MiB of 1 KiB records. Here the bytes of a partly received message are read into the
 * message itself:
 *
 *   socket ─┬─ partial message ────> reader.room() ─────────────> reader.filled()
 *           └─ else ───────────────> scratch ──> a copy of it ──> reader.push(), or the stream
 *
 * Invariants:
 * - Bytes keep their order. Bytes that are already in the stream, as after a WebSocket handshake, are delivered before any direct read.
 * - The reader gets no bytes while the socket is paused: what is read then waits in the stream, which bounds
 *   it.
 * - Nothing writes zero bytes to a TLS socket once a reader has started. Node then decrypts within the write, which may be within a read.
 *
 * Data plane.
 *
 * @see docs/development/decisions/0009-reading-accepted-sockets.md
 */
import {
  connect,
  Socket,
  type OnReadOpts,
  type SocketConstructorOpts,
  type TcpNetConnectOpts,
} from 'node:net'
import { connect as connectTls, type ConnectionOptions } from 'node:tls'
import { holdersOf, type BufferPool } from '../../base/buffer-pool.ts'

/** The read buffer that all sockets of this thread share. Bytes are copied out of it before anything else runs. */
const scratch = new Uint8Array(64 * 1024)

/**
 * The largest block into which short reads are copied consecutively. A separate buffer per read would cost 1 µs, against 0.1 µs
 * for part of a block. Each socket has its own block rather than Node's pool, so that a waiting message keeps no bytes of other
 * connections alive.
 */
const BLOCK_BYTES_MAX = 8 * 1024

/** The fields in which a socket keeps its `onread` option: the current buffer, its source, and the callback. */
const ONREAD_FIELDS = ['kBuffer', 'kBufferGen', 'kBufferCb']

/**
 * Whether the runtime implements the `onread` socket option correctly. Bun and Deno only imitate it: Bun 1.3 reports bytes that
 * it has not put into the buffer.
 */
function supportsOnread(): boolean {
  return !('bun' in process.versions || 'deno' in process.versions)
}

/** The consumer of a socket's bytes. */
export interface Reader {
  /** Receives the next bytes, and takes ownership of them. */
  push(chunk: Uint8Array): void
  /** Returns a buffer into which the next bytes may be read directly, or null if they must go through `push`. */
  room(): Uint8Array | null
  /** Records that this many bytes were read into the buffer from `room`. */
  filled(bytes: number): void
}

export class DirectReads {
  /** The socket, which behaves as an ordinary stream until `start`. */
  readonly socket: Socket
  /**
   * If set, long reads are copied into buffers from this pool. The reader must then hold a counted reference to any buffer that
   * it still uses after `push` returns.
   */
  pool: BufferPool | null = null
  #reader: Reader | null = null
  /** Where the next bytes are put. */
  #readBuffer: Uint8Array = scratch
  /** The bytes up to `#blockEnd` have been handed to readers, and are never overwritten. */
  #block = Buffer.alloc(0)
  #blockEnd = 0

  private constructor(open: (onread: OnReadOpts) => Socket) {
    this.socket = open({ buffer: () => this.#nextPlace(), callback: (bytes) => this.#take(bytes) })
  }

  static connect(to: TcpNetConnectOpts): DirectReads {
    return new DirectReads((onread) => connect(supportsOnread() ? { ...to, onread } : to))
  }

  static connectTls(to: ConnectionOptions): DirectReads {
    return new DirectReads((onread) =>
      connectTls(supportsOnread() ? ({ ...to, onread } as ConnectionOptions) : to),
    )
  }

  /**
   * Enables direct reads on an accepted TLS socket. Node ignores `onread` for a TLS socket that wraps another, so this sets the
   * option's internal fields. If they do not exist, the socket stays an ordinary stream.
   *
   * @param secure - Has just completed its handshake.
   */
  static adoptTls(
    secure: Socket & { _handle?: { useUserBuffer?: (buffer: Uint8Array) => void } | null },
  ): DirectReads {
    if (!supportsOnread()) return new DirectReads(() => secure)
    const symbols = Object.getOwnPropertySymbols(secure)
    const [current, source, callback] = ONREAD_FIELDS.map((name) =>
      symbols.find(({ description }) => description === name),
    )
    return new DirectReads((onread) => {
      if (!current || !source || !callback || secure._handle?.useUserBuffer === undefined) return secure
      secure._handle.useUserBuffer(scratch)
      return Object.assign(secure, {
        [current]: scratch,
        [source]: onread.buffer,
        [callback]: onread.callback.bind(onread),
      })
    })
  }

  /**
   * Moves an accepted connection to a new socket. Node's server has no option for the read buffer of its
   * sockets, but a new socket has.
   *
   * @param accepted - Must have been paused since it was created, and must not be used afterwards. On a runtime whose socket
   * internals differ from Node's, it remains the socket, and all its bytes go through the stream.
   */
  static adopt(accepted: Socket & { _handle?: { useUserBuffer?: unknown } | null }): DirectReads {
    const handle = accepted._handle
    if (!supportsOnread() || typeof handle?.useUserBuffer !== 'function')
      return new DirectReads(() => accepted)
    accepted._handle = null
    accepted.destroy()
    return new DirectReads((onread) => new Socket({ handle, onread } as SocketConstructorOpts))
  }

  start(reader: Reader): void {
    this.#reader = reader
    // Pause the socket again if it was paused and has buffered data. Node starts reading a tick after `resume`, even if `pause`
    // was called in between, and however much the stream has buffered.
    this.socket.on('resume', () => {
      if (this.socket.isPaused() && this.socket.readableLength > 0) this.socket.pause()
    })
  }

  #nextPlace(): Uint8Array {
    this.#readBuffer = this.#direct()?.room() ?? scratch
    return this.#readBuffer
  }

  /** Handles the bytes of one read. @returns Whether to continue reading. */
  #take(bytes: number): boolean {
    const reader = this.socket.isPaused() ? null : this.#direct()
    if (reader !== null && this.#readBuffer !== scratch) reader.filled(bytes)
    else {
      const pooled = reader !== null && bytes > BLOCK_BYTES_MAX / 2 ? this.pool?.take(bytes) : undefined
      const chunk = pooled === undefined ? this.#allocate(bytes) : Buffer.from(pooled.buffer, 0, bytes)
      chunk.set(this.#readBuffer.subarray(0, bytes))
      if (reader === null) return this.socket.push(chunk)
      reader.push(chunk)
      if (pooled !== undefined) holdersOf(pooled)!.release()
    }
    return true
  }

  #allocate(bytes: number): Buffer {
    if (bytes > BLOCK_BYTES_MAX / 2) return Buffer.allocUnsafeSlow(bytes)
    if (this.#blockEnd + bytes > this.#block.length) {
      this.#block = Buffer.alloc(Math.max(bytes, Math.min(2 * this.#block.length, BLOCK_BYTES_MAX)))
      this.#blockEnd = 0
    }
    return this.#block.subarray(this.#blockEnd, (this.#blockEnd += bytes))
  }

  /** The reader for direct reads, or null while bytes must go through the stream. */
  #direct(): Reader | null {
    // There may be no reader yet, because Node requests a read buffer while the socket is still being constructed.
    return this.#reader === null || this.socket.readableLength > 0 ? null : this.#reader
  }
}
