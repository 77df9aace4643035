/**
 * The client on this machine: the portable one, bound to the real clock, randomness and network.
 */
import './native.ts'
import './client-runtime.ts'
import { checkObject } from '../client/check-options.ts'
import { Client as PortableClient } from '../client/client.ts'
import type { ClientOptions } from '../client/client-options.ts'
import type { Env, Logger } from '../env/index.ts'
import { nodeEnv } from '../env/node/index.ts'
import { inProcessNetwork, joinNetworks } from './in-process.ts'

/** One environment of either kind is enough for a process: clients share nothing else through it. */
const shared = new Map<boolean, Env>()

function environment(isGuest: boolean): Env {
  let env = shared.get(isGuest)
  if (env === undefined) {
    const machine = nodeEnv({ logLevel: 'warn', isGuest })
    env = { ...machine, network: joinNetworks(inProcessNetwork(machine.clock), machine.network) }
    shared.set(isGuest, env)
  }
  return env
}

/** Options of the Node client. */
export interface NodeClientOptions extends ClientOptions {
  /** Receives the client's log events, such as retries. Default: warnings go to standard error. */
  readonly logger?: Logger
}

/** The client for Node. It connects over TCP, over WebSocket, or to a broker in the same process. */
export class Client extends PortableClient {
  /** @hidden */
  protected static readonly isGuest: boolean = false

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
  constructor(options: NodeClientOptions) {
    checkObject('the options of a client', options)
    const { logger, ...rest } = options
    const env = environment(new.target.isGuest)
    super(logger === undefined ? env : { ...env, logger }, rest)
  }
}
