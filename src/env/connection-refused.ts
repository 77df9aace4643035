/**
 * The error for a refused connection: the host is reachable, but nothing listens on the port. Unlike a timeout, it shows that the
 * process is not running.
 */
import { NetworkError } from './network.ts'

export class ConnectionRefusedError extends NetworkError {
  constructor(message: string, options?: ErrorOptions) {
    super('NETWORK_UNREACHABLE', message, options)
  }
}
