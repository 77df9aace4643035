/**
 * The racks and machines that already hold a replica of a partition. Replicas in the same rack or machine can fail together.
 *
 * A machine is identified by the host of a broker's first listener. Brokers on one machine with different host names
 * count as separate machines. Brokers behind one host, such as a proxy, count as one machine, so that only racks
 * distinguish them.
 */
import type { BrokerImage } from '../metadata/cluster-image.ts'

/** Ranks the locations for another replica from best (0) to worst (3). See `FailureDomains.overlap`. */
export type Overlap = 0 | 1 | 2 | 3

/**
 * The worst placement rank, for a broker that shares both rack and machine with an existing replica. It adds no protection
 * against the loss of a machine.
 */
export const FULL_OVERLAP: Overlap = 3

export class FailureDomains {
  readonly #countByRack = new Map<string, number>()
  readonly #machines = new Set<string>()

  constructor(brokers: Iterable<BrokerImage>) {
    for (const broker of brokers) this.add(broker)
  }

  add(broker: BrokerImage): void {
    this.#countByRack.set(rackOf(broker), this.countInRackOf(broker) + 1)
    this.#machines.add(machineOf(broker))
  }

  countInRackOf(broker: BrokerImage): number {
    return this.#countByRack.get(rackOf(broker)) ?? 0
  }

  /** What the broker shares with the existing replicas: 0 nothing, 1 a machine, 2 a rack, 3 both. */
  overlap(broker: BrokerImage): Overlap {
    const sharesMachine = this.#machines.has(machineOf(broker))
    if (this.countInRackOf(broker) > 0) return sharesMachine ? 3 : 2
    return sharesMachine ? 1 : 0
  }
}

/** Returns a broker's rack. If it has none, its machine counts as its rack. */
function rackOf(broker: BrokerImage): string {
  return broker.rack ?? machineOf(broker)
}

export function machineOf({ listeners }: BrokerImage): string {
  return listeners[0]!.host // Registration rejects a broker without a listener.
}
