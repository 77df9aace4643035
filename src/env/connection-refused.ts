/** The failure of a dial that a host answered: nothing listens on the port. Unlike a timeout, it is evidence about the process. */
import { NetworkError } from './network.ts'

export class ConnectionRefusedError extends NetworkError {
  constructor(message: string, options?: ErrorOptions) {
    super('NETWORK_UNREACHABLE', message, options)
  }
}
