/** Commits a change of a partition's copy through the controller, and waits until this broker has applied it. */
import { within } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { RemoteLogImage } from '../../metadata/remote-logs.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ControllerGateway } from '../../broker/cluster/controller-gateway.ts'
import type { MetadataFollower } from '../../broker/cluster/metadata-follower.ts'

const COMMIT_MS = 5000

/** The change was refused, or its outcome is unknown. */
export class CommitError extends Error {
  override readonly name = 'CommitError'
  readonly error: ErrorName

  constructor(error: ErrorName, message: string) {
    super(message)
    this.error = error
  }
}

export interface CommitPorts {
  readonly clock: Clock
  readonly nodeId: number
  readonly gateway: ControllerGateway
  readonly follower: Pick<MetadataFollower, 'until'>
}

/** @param step - A `RemoteLogStep`. @throws {CommitError} */
export async function commitRemoteLog(
  { clock, nodeId: brokerId, gateway, follower }: CommitPorts,
  { topicId, index: partition }: Partition,
  leaderEpoch: number,
  step: number,
  log: RemoteLogImage,
): Promise<void> {
  const request = { brokerId, topicId, partition, leaderEpoch, step, log }
  const { errorCode, errorMessage, metadataOffset } = await gateway.call(
    'CommitRemoteLog',
    request,
    COMMIT_MS,
  )
  const { name } = errorByCode(errorCode)
  if (name !== 'NONE') throw new CommitError(name, errorMessage ?? name)
  const applied = follower.until((image) => image.endOffset >= metadataOffset).then(() => true)
  if ((await within(clock, COMMIT_MS, applied)) === undefined)
    throw new CommitError('REQUEST_TIMED_OUT', 'The metadata of this broker is behind')
}
