/**
 * A connection over TCP: Kafka's length-prefixed messages on a socket.
 */
import type { Socket } from 'node:net'
import type { Clock } from '../clock.ts'
import { LengthPrefixDecoder, writeLengthPrefix } from '../length-prefix.ts'
import type { Deadlines } from './deadlines.ts'
import type { DirectReads } from './direct-reads.ts'
import { isLoopbackSocket, SocketConnection, type ConnectionLimits } from './socket-connection.ts'

export class TcpConnection extends SocketConnection {
  readonly transport = 'tcp'
  readonly subprotocol = 'kafka'
  readonly #decoder: LengthPrefixDecoder

  /**
   * @param received - Bytes that were already read from the socket. They are parsed after this turn.
   * @param reads - The socket's direct reader, or null to read it as a stream.
   */
  constructor(
    socket: Socket,
    clock: Clock,
    limits: ConnectionLimits,
    deadlines: Deadlines,
    received: Uint8Array | null,
    reads: DirectReads | null,
  ) {
    super(socket, clock, limits, deadlines, writeLengthPrefix)
    const decoder = new LengthPrefixDecoder(
      limits.messageBytesMax,
      (message) => this.deliver(message),
      (bytes) => Buffer.allocUnsafeSlow(bytes),
    )
    this.#decoder = decoder
    this.start(decoder, reads)
    if (received !== null) socket.unshift(received)
  }

  get isLoopback(): boolean {
    return isLoopbackSocket(this.socket)
  }

  protected stopReading(): void {
    this.socket.pause()
  }

  protected startReading(): void {
    this.socket.resume()
  }

  protected ping(): boolean {
    return false
  }

  protected pong(): void {
    // The Kafka protocol has no keep-alive message.
  }

  /** The Kafka protocol has no empty message, but the length of every message below 16 MiB begins with the same byte. */
  protected sendProbe(): void {
    this.writer.beginNextHeader()
  }

  protected sayGoodbye(): void {
    this.socket.end()
  }

  protected abort(): void {
    this.socket.destroy()
  }

  protected onStopped(): void {
    this.#decoder.stop()
  }

  protected onBoundsSet(): void {
    this.#decoder.messageBytesMax = this.limits.messageBytesMax
  }
}
