/** AlterReplicaLogDirs (API key 34): moves replicas between the log directories of a broker (KIP-113). */
import { array, int16, int32, message, string, struct } from '../schema/fields.ts'

const VERSIONS = { versions: '1-2', flexible: '2+' } as const

export const AlterReplicaLogDirsRequest = message('AlterReplicaLogDirsRequest', VERSIONS, {
  dirs: array(
    struct({ path: string(), topics: array(struct({ name: string(), partitions: array(int32()) })) }),
  ),
})

export const AlterReplicaLogDirsResponse = message('AlterReplicaLogDirsResponse', VERSIONS, {
  throttleTimeMs: int32({ fallback: 0 }),
  results: array(
    struct({
      topicName: string(),
      partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
    }),
  ),
})
