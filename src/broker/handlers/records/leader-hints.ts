/**
 * Leader hints (KIP-951). When a client sends a request to the wrong broker, the response names the
 * partition's current leader and its address. That saves the client a Metadata request.
 */
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import { findClientAddress, type Asker } from '../../config/client-addresses.ts'
import type { BrokerServices } from '../../services.ts'

export interface LeaderHint {
  leaderId: number
  leaderEpoch: number
}

export interface NodeEndpoint {
  nodeId: number
  host: string
  port: number
  rack: string | null
}

const NONE = -1
export const NO_HINT: LeaderHint = { leaderId: NONE, leaderEpoch: NONE }

/** The errors that mean that a client has sent its request to the wrong broker. */
const WRONG_LEADER: ReadonlySet<ErrorName> = new Set(['NOT_LEADER_OR_FOLLOWER', 'FENCED_LEADER_EPOCH'])

/** The hints of one response. */
export class LeaderHints {
  readonly #image: ClusterImage
  readonly #config: BrokerServices['config']
  readonly #asker: Asker
  /** The IDs of the leaders that the hints name. Null until the first hint, because most responses have none. */
  #leaders: Set<number> | null = null

  /** @param asker - The client's listener and transport, which determine the addresses that it can reach. */
  constructor(services: Pick<BrokerServices, 'config' | 'image'>, asker: Asker) {
    this.#image = services.image()
    this.#config = services.config
    this.#asker = asker
  }

  /**
   * The partition's current leader, if `error` means that the client has the wrong leader and this broker's
   * metadata names one.
   */
  hintFor(error: ErrorName, topicName: string, index: number): LeaderHint {
    if (!WRONG_LEADER.has(error)) return NO_HINT
    const partition = this.#image.topicsByName.get(topicName)?.partitions[index]
    if (partition === undefined || partition.leader === null) return NO_HINT
    this.#leaders ??= new Set()
    this.#leaders.add(partition.leader)
    return { leaderId: partition.leader, leaderEpoch: partition.leaderEpoch }
  }

  /** The addresses of the leaders that the hints name. */
  get endpoints(): NodeEndpoint[] {
    if (this.#leaders === null) return []
    return [...this.#leaders].flatMap((id) => {
      const broker = this.#image.brokers.get(id)
      const address = broker === undefined ? null : findClientAddress(this.#config, this.#asker, broker)
      return broker === undefined || address === null ? [] : [{ nodeId: id, ...address, rack: broker.rack }]
    })
  }
}
