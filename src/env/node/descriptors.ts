/**
 * Divides the process's file descriptors between files, peers and clients, so that clients cannot take the last ones.
 *
 * Nothing is set aside in advance, because a broker with few partitions can serve more connections. Instead:
 *
 *   clients     are admitted while three reserves stay free beyond what is open
 *   newcomers   may use one of them until they turn out to be clients; so nodes and probes still get in
 *   files       may use another, and beyond that close each other's descriptors
 *   the third   is for the connections that this process opens, and for new peers
 */
import { openFileLimit } from './file-limit.ts'

/** For what is not counted: the event loop, worker threads, listening sockets and locks. An idle broker has about 25. */
const RUNTIME_DESCRIPTORS = 32
/** One reserve is this share of the limit, within these bounds. */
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
  /** Sockets that were accepted into the reserve, oldest first. */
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

  /** Whether one more client would use a reserve. */
  get isShort(): boolean {
    const usedCount = RUNTIME_DESCRIPTORS + this.fileCount + this.#sockets.size - this.#provisional.size
    return this.#limit() - usedCount <= 3 * this.#reserve
  }

  /** Counts a socket until it closes. */
  add(socket: CountedSocket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.remove(socket))
  }

  /** As `add`. If descriptors are short, the socket is provisional, and may displace the oldest such socket. */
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

  /** The accepted socket is not displaced from now on. */
  keep(socket: CountedSocket): void {
    this.#provisional.delete(socket)
  }

  /** For a socket that is being destroyed: its descriptor is free before its `close` event. */
  remove(socket: CountedSocket): void {
    this.#sockets.delete(socket)
    this.#provisional.delete(socket)
  }

  get #reserve(): number {
    return Math.min(RESERVE_MAX, Math.max(RESERVE_MIN, Math.floor(this.#limit() * RESERVE_SHARE)))
  }
}

/** The limit is the process's, so all brokers in it share the counts. */
export const processDescriptors = new Descriptors(openFileLimit)
