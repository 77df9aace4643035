/**
 * Divides the process's file descriptors between files, peers and clients, so that clients cannot take the last ones.
 *
 * Nothing is set aside in advance, so a broker with few partitions can serve more connections. Instead, clients are admitted only
 * while three equal reserves of descriptors stay free:
 *
 * - One is for new connections that are not yet known to be clients, so that nodes and probes can still connect.
 * - One is for files. Beyond it, opening a file closes the descriptor of another.
 * - One is for the connections that this process opens, and for new peers. Those that clients cause, for forwarding and to an
 *   object store, are limited to a few while descriptors are short.
 */
import { openFileLimit } from './file-limit.ts'

/**
 * An allowance for descriptors that are not counted: the event loop, worker threads, listening sockets and locks. An idle broker
 * has about 25.
 */
const RUNTIME_DESCRIPTORS = 32
/**
 * The size of each of the three reserves of file descriptors, as a fraction of the process's limit. It is clamped to
 * `RESERVE_MIN` and `RESERVE_MAX`.
 */
const RESERVE_SHARE = 1 / 32
const RESERVE_MIN = 4
const RESERVE_MAX = 256

export interface CountedSocket {
  destroy(): unknown
  once(event: 'close', listener: () => void): unknown
}

export class Descriptors {
  /** Files that are open. */
  fileCount = 0
  readonly #limit: () => number
  readonly #sockets = new Set<CountedSocket>()
  /** Sockets that were accepted while file descriptors were short, oldest first. They may be closed to admit newer ones. */
  readonly #provisional = new Set<CountedSocket>()

  constructor(limit: () => number) {
    this.#limit = limit
  }

  /** How many descriptors files may have at the moment. */
  get filesMax(): number {
    return (
      this.#limit() - RUNTIME_DESCRIPTORS - this.#sockets.size - 2 * this.#reserve + this.#provisional.size
    )
  }

  /** Whether file descriptors are short: one more client connection would take a descriptor that is reserved for other uses. */
  get isShort(): boolean {
    return this.spareCount <= 0
  }

  /** How many descriptors are free beyond the reserves. It is negative once the reserves are in use. */
  get spareCount(): number {
    const usedCount = RUNTIME_DESCRIPTORS + this.fileCount + this.#sockets.size - this.#provisional.size
    return this.#limit() - usedCount - 3 * this.#reserve
  }

  /** Counts a socket until it closes. */
  add(socket: CountedSocket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.remove(socket))
  }

  /**
   * Counts an accepted socket's file descriptor. If descriptors are short, the socket is kept only provisionally, and the oldest
   * such socket may be closed to make room.
   */
  accept(socket: CountedSocket): void {
    if (this.isShort) this.#provisional.add(socket)
    this.add(socket)
    if (this.#provisional.size <= this.#reserve) return
    const oldest = this.#provisional.values().next().value!
    this.remove(oldest)
    oldest.destroy()
  }

  /** @returns Whether the accepted socket may stay as a client's. */
  admitClient(socket: CountedSocket): boolean {
    if (this.#provisional.has(socket) && this.isShort) return false
    this.keep(socket)
    return true
  }

  /** Makes an accepted socket permanent, so that newer connections cannot displace it. */
  keep(socket: CountedSocket): void {
    this.#provisional.delete(socket)
  }

  /** Stops counting a socket. Call it when destroying one, because its descriptor is free before its `close` event. */
  remove(socket: CountedSocket): void {
    this.#sockets.delete(socket)
    this.#provisional.delete(socket)
  }

  get #reserve(): number {
    return Math.min(RESERVE_MAX, Math.max(RESERVE_MIN, Math.floor(this.#limit() * RESERVE_SHARE)))
  }
}

/** The counts for the whole process. All brokers in it share them, because the limit is per process. */
export const processDescriptors = new Descriptors(openFileLimit)
