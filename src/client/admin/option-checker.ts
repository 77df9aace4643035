/** Checks the options and the items of every admin call. */
import { checkItems } from '../misplaced-fields.ts'
import { checkCall } from '../validate-only.ts'
import type { Admin } from './admin.ts'

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT` for an unknown option, or an option in an item. */
export function checkAdminCall(method: keyof Admin, options: unknown, items: unknown): void {
  checkCall(method, options, METHODS[method])
  checkItems(method, items, METHODS[method] ?? COMMON)
}

type OptionsOf<Method extends keyof Admin> =
  Required<Parameters<Admin[Method]>> extends [...unknown[], infer Last] ? NonNullable<Last> : never

/** The names of a method's options. Null if the method itself rejects unknown options. */
type Row<Options> = Readonly<Record<keyof Options, true>> | null

const COMMON = { timeoutMs: true, signal: true } as const
const VALIDATING = { ...COMMON, validateOnly: true } as const
const BALANCE = {
  ...COMMON,
  exclude: true,
  minReplicationFactor: true,
  allowSharedRacks: true,
  throttleBytesPerSecond: true,
} as const
const RESTORE = {
  ...VALIDATING,
  topics: true,
  prefix: true,
  url: true,
  replicationFactor: true,
  groups: true,
  schemas: true,
  force: true,
  point: true,
  atMs: true,
  rehearse: true,
  allowPartial: true,
  copySuperUsers: true,
} as const

/** The options of every `Admin` method. The type makes a missing method or option a compile error. */
const METHODS: { readonly [Method in keyof Admin]: Row<OptionsOf<Method>> } = {
  createTopics: { ...VALIDATING, ifNotExists: true },
  deleteTopics: VALIDATING,
  listTopics: { ...COMMON, includeInternal: true },
  describeTopics: COMMON,
  createPartitions: VALIDATING,
  describeConfigs: { ...COMMON, keys: true, includeSynonyms: true, includeDocumentation: true },
  alterConfigs: VALIDATING,
  deleteRecords: VALIDATING,
  listTransactions: { ...COMMON, onIncomplete: true, states: true, producerIds: true },
  describeTransactions: COMMON,
  describeProducers: COMMON,
  fenceProducers: VALIDATING,
  abortTransaction: VALIDATING,
  listOffsets: { ...COMMON, isolation: true },
  listOffsetRanges: { ...COMMON, isolation: true },
  describeReplicas: COMMON,
  electLeaders: { ...VALIDATING, election: true },
  alterPartitionReassignments: { ...VALIDATING, allowReplicationFactorChange: true },
  listPartitionReassignments: COMMON,
  listGroups: { ...COMMON, onIncomplete: true, states: true, kinds: true },
  describeGroups: COMMON,
  deleteGroups: VALIDATING,
  listGroupOffsets: { ...COMMON, partitions: true },
  alterGroupOffsets: VALIDATING,
  deleteGroupOffsets: VALIDATING,
  createQueue: null,
  describeQueues: { ...COMMON, onIncomplete: true },
  configureQueue: VALIDATING,
  pauseQueue: null,
  resumeQueue: null,
  alterQueueOffsets: null,
  deleteQueueOffsets: null,
  listJobs: null,
  cancelJob: null,
  cancelJobs: null,
  runJobNow: null,
  rescheduleJob: null,
  listDeadLetters: null,
  redriveDeadLetters: null,
  discardDeadLetters: null,
  listUsers: COMMON,
  setUser: null,
  deleteUser: null,
  revokeTokens: null,
  createAcls: COMMON,
  describeAcls: COMMON,
  deleteAcls: COMMON,
  checkPermissions: COMMON,
  describeQuotas: COMMON,
  describeIpQuotas: COMMON,
  alterQuotas: VALIDATING,
  describeFeatures: { ...COMMON, brokerId: true },
  updateFeatures: VALIDATING,
  describeCluster: COMMON,
  describeQuorum: COMMON,
  describeLogDirs: { ...COMMON, trims: true },
  createRestorePoint: COMMON,
  listRestorePoints: COMMON,
  pinRestorePoint: COMMON,
  unpinRestorePoint: COMMON,
  claimBucket: COMMON,
  releaseBucketHistory: { ...COMMON, retired: true },
  restoreFromBucket: RESTORE,
  drainBroker: VALIDATING,
  planBalance: BALANCE,
  startBalance: { ...BALANCE, validateOnly: true },
  describeBalance: COMMON,
  cancelBalance: VALIDATING,
  unregisterBroker: VALIDATING,
  addVoter: { ...VALIDATING, directoryId: true },
  removeVoter: { ...VALIDATING, directoryId: true },
}
