/** Brokers 1 to N on free loopback ports, all voters. A broker that has exited can be started again on its port and directory. */
import { join } from 'node:path'
import { BrokerChild, type LaunchOptions } from './broker-child.ts'
import { memberSettings, newClusterId } from './cluster-settings.ts'
import { freePorts, LOOPBACK } from './free-ports.ts'

/** `directory` holds a folder for each broker. */
export type LocalClusterOptions = Pick<
  LaunchOptions,
  'main' | 'directory' | 'settings' | 'nodeFlags' | 'sharesSession'
>

export class LocalCluster {
  readonly #options: LocalClusterOptions
  readonly #clusterId = newClusterId()
  readonly #children = new Map<number, BrokerChild>()
  readonly ports: readonly number[]
  /**
   * The ports at which the brokers connect to each other, for example those of a relay in front of each broker. Set it before the
   * first launch.
   */
  voterPorts: readonly number[]

  private constructor(options: LocalClusterOptions, ports: readonly number[]) {
    this.#options = options
    this.ports = this.voterPorts = ports
  }

  /** Chooses the ports and starts nothing. */
  static async plan(count: number, options: LocalClusterOptions): Promise<LocalCluster> {
    return new LocalCluster(options, await freePorts(count))
  }

  get nodeIds(): readonly number[] {
    return this.ports.map((_, index) => index + 1)
  }

  get addresses(): readonly string[] {
    return this.ports.map((port) => `${LOOPBACK}:${port}`)
  }

  /** The latest process of a broker; null before its first launch. */
  findChild(nodeId: number): BrokerChild | null {
    return this.#children.get(nodeId) ?? null
  }

  launch(nodeId: number): BrokerChild {
    const { directory, settings } = this.#options
    const child = new BrokerChild({
      ...this.#options,
      directory: join(directory, `broker-${nodeId}`),
      flags: loopbackFlags(this.ports[nodeId - 1]!),
      settings: {
        ...settings,
        ...memberSettings(
          nodeId,
          this.#clusterId,
          this.voterPorts.map((port) => `${LOOPBACK}:${port}`),
        ),
      },
    })
    this.#children.set(nodeId, child)
    return child
  }
}

/** @param port - 0 for a free one. */
export function loopbackFlags(port: number): string[] {
  return ['--host', LOOPBACK, '--port', String(port), '--log-level', 'warn']
}
