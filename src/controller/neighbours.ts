/**
 * How near brokers stand to those that hold replicas of a partition already: what stands together fails together. A machine is
 * known by the host of a broker's first listener. Brokers that share one by different names are told apart; those that are
 * reached through one host, such as a proxy's, count as one machine, which then decides nothing between them.
 */
import type { BrokerImage } from '../metadata/cluster-image.ts'

/** From the best place for another replica to the worst; see `Neighbours.nearness`. */
export const NEARNESSES = [0, 1, 2, 3] as const
export type Nearness = (typeof NEARNESSES)[number]

export class Neighbours {
  readonly #racks = new Set<string>()
  readonly #machines = new Set<string>()

  constructor(brokers: Iterable<BrokerImage>) {
    for (const broker of brokers) this.add(broker)
  }

  add(broker: BrokerImage): void {
    this.#racks.add(rackOf(broker))
    this.#machines.add(machineOf(broker))
  }

  /** 0: apart from all; 1: on the machine of one; 2: in the rack of one; 3: both. */
  nearness(broker: BrokerImage): Nearness {
    const sharesMachine = this.#machines.has(machineOf(broker))
    if (this.#racks.has(rackOf(broker))) return sharesMachine ? 3 : 2
    return sharesMachine ? 1 : 0
  }
}

/** A broker that names no rack has its machine for one. */
function rackOf(broker: BrokerImage): string {
  return broker.rack ?? machineOf(broker)
}

export function machineOf({ listeners }: BrokerImage): string {
  return listeners[0]!.host // Registration refuses a broker without a listener.
}
