/** What the systems beside Millrace have in common. */
import type { WorkloadContext } from '../workload.ts'

export const REPLICAS = 3

export interface System {
  readonly name: string
  /** Why it cannot be measured here, or not with this durability; null if it can. */
  findObstacle(context: WorkloadContext): Promise<string | null>
}
