/** Quorum recovery on the real disk, for `millrace cluster quorum recover`. */
import { checkOptions } from '../client/check-options.ts'
import type { QuorumRecoveryPlan } from '../broker/cluster/quorum-recovery.ts'
import { absolutePath } from '../env/node/absolute-path.ts'

/**
 * Makes a stopped node the only voter of its cluster, after a majority of the voters was lost permanently. Metadata changes that
 * the node had not received are lost.
 *
 * @param options.dryRun - Only return the plan.
 * @throws {FileError} `FILE_LOCKED` while a broker uses the directory.
 */
export async function recoverMetadataQuorum(
  dataDirectory: string,
  options: { readonly dryRun: boolean },
): Promise<QuorumRecoveryPlan> {
  checkOptions('the options of recoverMetadataQuorum', options, { dryRun: true })
  // Import on first use, so that programs that use only the client do not load the broker's code.
  const { nodeEnv } = await import('../env/node/index.ts')
  const { recoverQuorum } = await import('../broker/cluster/quorum-recovery.ts')
  return recoverQuorum(nodeEnv({ logLevel: 'warn' }), absolutePath(dataDirectory), options.dryRun)
}
