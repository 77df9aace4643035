/**
 * Checks the options of every admin call. A request for a dry run is either honoured or rejected, never ignored. Any other
 * unknown option only causes a warning, because existing programs may pass such options. The warning never includes the option's
 * value, which may be a secret.
 */
import type { Logger } from '../../env/index.ts'
import type { Admin } from './admin.ts'
import { isDryRunName, isRequested, rejectDryRun, rejectDryRunInItem } from '../validate-only.ts'

/** The maximum number of warnings per client. It bounds the memory if a program generates option names. */
const WARNINGS_MAX = 100

export class OptionChecker {
  readonly #logger: Logger
  /** The method and option pairs that have been warned about. */
  readonly #warned = new Set<string>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT` for a request for a dry run that the method would not honour. */
  check(method: keyof Admin, options: unknown): void {
    if (typeof options !== 'object' || options === null) return
    const [effect, known] = METHODS[method]
    if (effect === 'validates') isRequested(options)
    if (effect === 'changes') rejectDryRun(method, options)
    if (known === null) return
    for (const [option, value] of Object.entries(options))
      if (value !== undefined && !Object.hasOwn(known, option) && !isDryRunName(option))
        this.#warn(method, option, known)
  }

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT` for a request for a dry run in an item, where the method would ignore it. */
  checkItems(method: keyof Admin, items: unknown): void {
    for (const item of [items].flat())
      if (typeof item === 'object' && item !== null) rejectDryRunInItem(method, item)
  }

  #warn(method: string, option: string, known: object): void {
    const key = `${method} ${option}`
    if (this.#warned.has(key) || this.#warned.size === WARNINGS_MAX) return
    this.#warned.add(key)
    this.#logger.warn(
      `Cannot use the option '${option}' of ${method}: it is unknown and ignored, expected ${Object.keys(known).join(', ')}`,
      { event: 'client.unknown_option', method, option },
    )
  }
}

type OptionsOf<Method extends keyof Admin> =
  Required<Parameters<Admin[Method]>> extends [...unknown[], infer Last] ? NonNullable<Last> : never

/**
 * One row of `METHODS`: whether an `Admin` method reads, changes or supports `validateOnly`, and the names of its options. The
 * names are null if the method itself rejects unknown options.
 */
type Row<Options> = readonly [
  effect: 'validateOnly' extends keyof Options ? 'validates' : 'reads' | 'changes',
  known: Readonly<Record<keyof Options, true>> | null,
]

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

/** The effect and options of every `Admin` method. The type makes a missing method or option a compile error. */
const METHODS: { readonly [Method in keyof Admin]: Row<OptionsOf<Method>> } = {
  createTopics: ['validates', null],
  deleteTopics: ['validates', VALIDATING],
  listTopics: ['reads', { ...COMMON, includeInternal: true }],
  describeTopics: ['reads', COMMON],
  createPartitions: ['validates', VALIDATING],
  describeConfigs: ['reads', { ...COMMON, keys: true, includeSynonyms: true, includeDocumentation: true }],
  alterConfigs: ['validates', VALIDATING],
  deleteRecords: ['validates', VALIDATING],
  listTransactions: ['reads', { ...COMMON, onIncomplete: true, states: true, producerIds: true }],
  describeTransactions: ['reads', COMMON],
  describeProducers: ['reads', COMMON],
  fenceProducers: ['validates', VALIDATING],
  abortTransaction: ['validates', VALIDATING],
  listOffsets: ['reads', { ...COMMON, isolation: true }],
  listOffsetRanges: ['reads', { ...COMMON, isolation: true }],
  describeReplicas: ['reads', COMMON],
  electLeaders: ['validates', { ...VALIDATING, election: true }],
  alterPartitionReassignments: ['validates', { ...VALIDATING, allowReplicationFactorChange: true }],
  listPartitionReassignments: ['reads', COMMON],
  listGroups: ['reads', { ...COMMON, onIncomplete: true, states: true, kinds: true }],
  describeGroups: ['reads', COMMON],
  deleteGroups: ['validates', VALIDATING],
  listGroupOffsets: ['reads', { ...COMMON, partitions: true }],
  alterGroupOffsets: ['validates', VALIDATING],
  deleteGroupOffsets: ['validates', VALIDATING],
  createQueue: ['changes', null],
  describeQueues: ['reads', { ...COMMON, onIncomplete: true }],
  configureQueue: ['validates', VALIDATING],
  pauseQueue: ['changes', null],
  resumeQueue: ['changes', null],
  alterQueueOffsets: ['changes', null],
  deleteQueueOffsets: ['changes', null],
  listJobs: ['reads', null],
  cancelJob: ['changes', null],
  cancelJobs: ['changes', null],
  runJobNow: ['changes', null],
  rescheduleJob: ['changes', null],
  listDeadLetters: ['reads', null],
  redriveDeadLetters: ['changes', null],
  discardDeadLetters: ['changes', null],
  listUsers: ['reads', COMMON],
  setUser: ['changes', null],
  deleteUser: ['changes', null],
  revokeTokens: ['changes', null],
  createAcls: ['changes', COMMON],
  describeAcls: ['reads', COMMON],
  deleteAcls: ['changes', COMMON],
  checkPermissions: ['reads', COMMON],
  describeQuotas: ['reads', COMMON],
  describeIpQuotas: ['reads', COMMON],
  alterQuotas: ['validates', VALIDATING],
  describeFeatures: ['reads', { ...COMMON, brokerId: true }],
  updateFeatures: ['validates', VALIDATING],
  describeCluster: ['reads', COMMON],
  describeQuorum: ['reads', COMMON],
  describeLogDirs: ['reads', { ...COMMON, trims: true }],
  createRestorePoint: ['changes', COMMON],
  listRestorePoints: ['reads', COMMON],
  pinRestorePoint: ['changes', COMMON],
  unpinRestorePoint: ['changes', COMMON],
  claimBucket: ['changes', COMMON],
  releaseBucketHistory: ['changes', COMMON],
  restoreFromBucket: ['validates', RESTORE],
  drainBroker: ['validates', VALIDATING],
  planBalance: ['reads', BALANCE],
  startBalance: ['validates', { ...BALANCE, validateOnly: true }],
  describeBalance: ['reads', COMMON],
  cancelBalance: ['validates', VALIDATING],
  unregisterBroker: ['validates', VALIDATING],
  addVoter: ['validates', { ...VALIDATING, directoryId: true }],
  removeVoter: ['validates', { ...VALIDATING, directoryId: true }],
}
