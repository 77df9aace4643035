/** A measured cluster of three broker processes on loopback. */
import { replicationSettings } from '../src/env/node/launch/cluster-settings.ts'
import { LocalCluster } from '../src/env/node/launch/local-cluster.ts'
import {
  BrokerProcess,
  launchOptionsOf,
  type BrokerContext,
  type BrokerProcessOptions,
} from './broker-process.ts'
import { startDelayRelays } from './load/delay-relay.ts'
import { ProcessGroup } from './process-group.ts'

export const CLUSTER_SIZE = 3

export class ClusterProcess extends ProcessGroup {
  readonly #context: BrokerContext
  readonly #cluster: LocalCluster
  /** By node ID, from 1. */
  #brokers: BrokerProcess[] = []

  private constructor(context: BrokerContext, cluster: LocalCluster) {
    super()
    this.#context = context
    this.#cluster = cluster
  }

  /** Resolves when all three serve. @param roundTripMs - Between the brokers. @throws {LaunchError} */
  static async start(
    context: BrokerContext,
    options: BrokerProcessOptions,
    roundTripMs = 0,
  ): Promise<ClusterProcess> {
    const settings = { ...replicationSettings(CLUSTER_SIZE), ...options.settings }
    const planned = await LocalCluster.plan(CLUSTER_SIZE, launchOptionsOf(context, { ...options, settings }))
    if (roundTripMs > 0) planned.voterPorts = await startDelayRelays(context, planned.ports, roundTripMs)
    const cluster = new ClusterProcess(context, planned)
    cluster.#brokers = await Promise.all(planned.nodeIds.map((nodeId) => cluster.#launch(nodeId)))
    return cluster
  }

  /** Starts a broker that has exited. */
  async restart(nodeId: number): Promise<void> {
    this.#brokers[nodeId - 1] = await this.#launch(nodeId)
  }

  get brokers(): readonly BrokerProcess[] {
    return this.#brokers
  }

  get pids(): readonly number[] {
    return this.#brokers.map(({ pid }) => pid)
  }

  get(nodeId: number): BrokerProcess {
    const broker = this.#brokers[nodeId - 1]
    if (broker === undefined)
      throw new Error(`Cannot look up broker ${nodeId}: expected 1 to ${CLUSTER_SIZE}`)
    return broker
  }

  /** Of all brokers, for TCP: `host:port,…`. */
  get bootstrap(): string {
    return this.#brokers.map(({ bootstrap }) => bootstrap).join(',')
  }

  /** Of all brokers: `ws://host:port,…`. */
  get url(): string {
    return this.#brokers.map(({ url }) => url).join(',')
  }

  #launch(nodeId: number): Promise<BrokerProcess> {
    return BrokerProcess.launch(this.#context, () => this.#cluster.launch(nodeId))
  }
}
