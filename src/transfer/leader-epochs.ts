/**
 * Carries a topic's leader epochs over to its restored copy, so that consumers of the original can continue on the copy
 * (docs/development/faults.md MR9). Control plane.
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { isMillraceCluster } from '../client/admin/admin-features.ts'
import { Admin } from '../client/admin/admin.ts'
import { brokerError } from '../client/client-error.ts'
import { MirrorState, NEW_MIRRORED_PARTITION } from '../protocol/messages/mirrors.ts'

/**
 * The leader epoch to assume for the source if the backup records none. It exceeds the leader epochs of a cluster that has gone
 * through nine quorum recoveries, each of which makes them jump.
 */
const ASSUMED_EPOCH = 10_000_000
const RESTORED = {
  state: MirrorState.NONE,
  version: -1,
  generation: -1,
  enteredMs: 0,
  term: 0,
  cutMs: -1,
  mirror: 'restore',
  clusterIds: ['backup'],
  successorTopicId: ZERO_UUID,
  isConsistent: false,
  keepsAllRecords: false,
}

interface RestoredTopic {
  readonly name: string
  readonly sourceTopicId: string | undefined
  /** The source's leader epochs, by partition. */
  readonly leaderEpochs: readonly (number | undefined)[]
}

/**
 * Makes the restored topics continue after the source's leader epochs. Call it once all records are restored at their original offsets.
 *
 * @returns Notes for the operator. @throws {ClientError}
 */
export async function takeOverEpochs(
  client: { admin(): Admin },
  topics: readonly RestoredTopic[],
  signal: AbortSignal,
  isDryRun = false,
): Promise<string[]> {
  if (topics.length === 0) return []
  const admin = client.admin()
  const attempted = 'Cannot continue the saved leader epochs'
  const noteOf = (need: string): string[] => [
    `${attempted}: that needs ${need}. Restart the consumers that have read the original topics`,
  ]
  if (!(await isMillraceCluster(Admin.requestsOf(admin), attempted, { signal }))) return noteOf('Millrace')
  if (isDryRun) {
    const [mayAlter] = await admin.checkPermissions([{ operation: 'ALTER', resourceType: 'CLUSTER' }], {
      signal,
    })
    return mayAlter === true ? [] : noteOf('ALTER on the cluster')
  }
  const ids = new Map((await admin.listTopics({ signal })).map(({ name, topicId }) => [name, topicId]))
  const changes = topics.map(({ name, sourceTopicId = ZERO_UUID, leaderEpochs }) => ({
    ...RESTORED,
    topicId: ids.get(name) ?? ZERO_UUID,
    sourceTopicId,
    partitions: leaderEpochs.map((sourceEpoch = ASSUMED_EPOCH) => ({
      ...NEW_MIRRORED_PARTITION,
      sourceEpoch,
    })),
  }))
  // Repeating the change is harmless.
  const { errorCode, errorMessage } = await Admin.requestsOf(admin).ask(
    'ManageMirrors',
    attempted,
    { signal },
    () => ({ changes }),
  )
  if (errorCode === 0) return []
  const error = brokerError(attempted, errorCode, errorMessage)
  if (error.code === 'CLUSTER_AUTHORIZATION_FAILED') return noteOf('ALTER on the cluster')
  throw error
}
