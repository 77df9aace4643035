/** A simulated broker machine, which outlives its broker processes, and the function that starts a broker on it. */
import { Broker, type BrokerOptions } from '../server/broker.ts'
import { flagsOf, loadBrokerConfig, type Settings } from '../broker/config/broker-config.ts'
import type { Env } from '../env/index.ts'
import { MemoryFileSystem } from '../env/memory/memory-file-system.ts'
import type { SimNode } from '../env/sim/sim-node.ts'

/** Where a broker keeps its data, on a disk of its own. */
export const DIRECTORY = '/data'
/** Where every broker listens. */
export const PORT = 9092

/** How a broker's process ends. */
export type Death = 'close' | 'crash' | 'power cut'

/** Why a broker could not start, or stopped by itself. */
export interface Ended {
  readonly node: string
  readonly error: Error
}

/** One broker's machine, across all its restarts. */
export class Host {
  readonly id: number
  readonly node: SimNode
  /** The broker while it is serving requests; otherwise null. */
  broker: Broker | null = null
  /** Settles when the current process has started. */
  starting: Promise<Broker> | null = null
  /** Why the last start failed, or why the broker stopped by itself. */
  failure: Error | null = null
  isClosing = false
  /** Settings that override the cluster's for this machine's broker, from its next start. */
  settings: Settings = {}
  /** The feature levels that its broker supports from the next start on; undefined for those of this release. */
  features: BrokerOptions['features']

  constructor(id: number, node: SimNode) {
    this.id = id
    this.node = node
  }

  get name(): string {
    return this.node.name
  }
}

/** Starts a broker in an environment; resolves when it serves. */
export function startBroker(
  env: Env,
  nodeId: number,
  settings: Settings,
  { features, observer }: Pick<BrokerOptions, 'features' | 'observer'> = {},
): Promise<Broker> {
  const flags = flagsOf({ listeners: `any://b${nodeId}:${PORT}`, 'node.id': nodeId, ...settings })
  return Broker.start(env, {
    config: loadBrokerConfig({ flags }),
    directory: DIRECTORY,
    memoryFiles: new MemoryFileSystem(env),
    features,
    observer,
  })
}
