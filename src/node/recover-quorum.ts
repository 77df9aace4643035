/** Quorum recovery on the real disk, for `millrace cluster quorum recover`. */
import './native.ts'
import { recoverQuorum } from '../broker/cluster/quorum-recovery.ts'
import type { QuorumRecoveryPlan } from '../broker/cluster/quorum-recovery.ts'
import { absolutePath } from '../env/node/absolute-path.ts'
import { nodeEnv } from '../env/node/index.ts'

/**
 * Makes a stopped node the only voter of its cluster, after a majority of the voters was lost permanently. Metadata changes that
 * the node had not received are lost.
 *
 * @param options.dryRun - Only return the plan.
 * @throws {FileError} `FILE_LOCKED` while a broker uses the directory.
 */
export function recoverMetadataQuorum(
  dataDirectory: string,
  options: { readonly dryRun: boolean },
): Promise<QuorumRecoveryPlan> {
  return recoverQuorum(nodeEnv({ logLevel: 'warn' }), absolutePath(dataDirectory), options.dryRun)
}
