/** What the systems beside Millrace have in common. */
import type { WorkloadContext } from '../workload.ts'

export const REPLICAS = 3

export interface PeerContext extends WorkloadContext {
  /** The directory that `install-peers` fills. */
  readonly packages: string
}

export interface System {
  readonly name: string
  /** Why it cannot be measured here, or not with this durability; null if it can. */
  findObstacle(context: PeerContext): Promise<string | null>
}

/** @param wanted - Parts of systems' names; empty: all. */
export const isWanted = ({ name }: Pick<System, 'name'>, wanted: readonly string[]): boolean =>
  wanted.length === 0 || wanted.some((part) => name.toLowerCase().includes(part.toLowerCase()))
