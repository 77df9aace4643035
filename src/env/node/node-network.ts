/** The network port over real sockets. */
import type { Clock } from '../clock.ts'
import type { Logger } from '../logger.ts'
import type { Connection, ConnectOptions, Listener, ListenOptions, Network } from '../network.ts'
import { processDescriptors } from './descriptors.ts'
import { nodeDialer } from './node-dialer.ts'
import { SocketConnection } from './socket-connection.ts'
import { unexpectedErrorLog } from './unexpected-error.ts'

export class NodeNetwork implements Network {
  /** @internal */
  readonly resolvesNames = true
  /** @internal */
  readonly spareDescriptors = (): number => processDescriptors.spareCount
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #isGuest: boolean
  readonly #connect: Network['connect']

  /** @param isGuest - As `NodeEnvOptions.isGuest`, for listeners. */
  constructor(clock: Clock, logger: Logger, isGuest = false) {
    this.#clock = clock
    this.#logger = logger
    this.#isGuest = isGuest
    this.#connect = nodeDialer(clock, unexpectedErrorLog(clock, logger))
  }

  async listen(options: ListenOptions, accept: (connection: Connection) => void): Promise<Listener> {
    const { NodeListener } = await import('./node-listener.ts')
    const listener = await NodeListener.open(options, this.#clock, this.#logger, accept)
    if (this.#isGuest) listener.unref()
    return listener
  }

  async connect(url: string, options: ConnectOptions): Promise<Connection> {
    const connection = await this.#connect(url, options)
    if (connection instanceof SocketConnection) connection.countIn(processDescriptors)
    return connection
  }
}
