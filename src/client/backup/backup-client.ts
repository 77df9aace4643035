/** The requests that `millrace backup` and `millrace restore` need beyond those of `Admin`. */
import { checkOptions, WAIT_OPTIONS } from '../check-options.ts'
import { errorByCode } from '../../protocol/errors.ts'
import { RESTORED_OFFSET_MAX } from '../../protocol/messages/restore-batches.ts'
import { BatchBuilder } from '../../records/batch-builder.ts'
import { assignOffsets, NO_LEADER_EPOCH } from '../../records/batch-header.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import type { CodecName } from '../../records/compression/codec.ts'
import type { RecordView } from '../../records/record-reader.ts'
import { findScramVariant, SCRAM, SCRAM_VARIANTS, type ScramMechanism } from '../../security/sasl/scram.ts'
import { RESOURCE_TYPES } from '../admin/admin-answers.ts'
import { listGroupOffsets } from '../admin/admin-group-offsets.ts'
import type { GroupOffsets } from '../admin/admin-group-types.ts'
import { ANSWER_GRACE_MS, type AdminRequests } from '../admin/admin-requests.ts'
import type { AdminOptions, ListingGap } from '../admin/admin-types.ts'
import { Admin } from '../admin/admin.ts'
import { brokerError, ClientError, throwFailures, type ItemFailure } from '../client-error.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import { applicationMetadata } from '../../records/offset-metadata.ts'
import { callLeader } from '../admin/leader-call.ts'
import { readBatches, type BatchChunk } from './read-batches.ts'
import { gapError } from '../admin/listing-gap.ts'
import {
  readGroupPositions,
  type GroupPositions,
  type GroupType,
  type PositionQuery,
} from './read-group-positions.ts'
import { releaseCut, renewCut, takeCut, type Cut, type CutRange, type CutSources } from './take-cut.ts'

const CREDENTIALS_PER_REQUEST = 1000

/** A SCRAM credential as brokers store it. It does not reveal the password, but allows guessing it offline. */
export interface StoredCredential {
  readonly name: string
  readonly mechanism: ScramMechanism
  readonly iterations: number
  readonly salt: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

/** Batches that extend a log from its current end, `startOffset`, to `endOffset`. Offsets that no batch covers stay empty. */
export interface RestoredRange extends TopicPartition {
  readonly startOffset: number
  readonly endOffset: number
  /** The log start offset is raised to this value, which is at most `endOffset`. */
  readonly logStartOffset: number
  readonly batches: readonly Uint8Array[]
}

/** Takes consistent cuts, and copies batches and credentials as they are stored. For backup tools. */
export class BackupClient {
  /** The highest end offset that `restoreBatches` accepts. */
  static readonly offsetMax: number = RESTORED_OFFSET_MAX
  readonly #requests: AdminRequests
  readonly #codecs = new CodecSet()

  constructor(client: { admin(): Admin }) {
    this.#requests = Admin.requestsOf(client.admin())
  }

  /**
   * Takes a consistent cut: end offsets that split no transaction, and group positions that are not ahead of the output that
   * their consumers produced. Retries until the timeout.
   *
   * @returns Null if the cluster is not Millrace.
   * @throws {ClientError} With the cause of the last attempt.
   */
  takeCut<Positions>(
    sources: CutSources<Positions>,
    options: AdminOptions = {},
  ): Promise<Cut<Positions> | null> {
    checkOptions('the options of takeCut', options, WAIT_OPTIONS)
    return takeCut(this.#requests, sources, options)
  }

  /**
   * Stops compaction from changing the cut's records for another minute. Call it again after reading, to confirm that compaction
   * stayed paused.
   *
   * @returns The pinned (compacted) ranges that compaction may have changed.
   */
  renewCut(cut: Cut<unknown>, options: AdminOptions = {}): Promise<CutRange[]> {
    checkOptions('the options of renewCut', options, WAIT_OPTIONS)
    return renewCut(this.#requests, cut, options.signal)
  }

  /** Lets compaction continue. Never fails. */
  releaseCut(cut: Cut<unknown>): Promise<void> {
    return releaseCut(this.#requests, cut.id)
  }

  /**
   * Reads the committed batches of a range. The timeout is how long it may make no progress.
   *
   * @throws {ClientError} `CLIENT_LOG_TRUNCATED`, `CLIENT_CORRUPT_BATCH` and others.
   */
  readBatches(range: CutRange, options: AdminOptions = {}): AsyncGenerator<BatchChunk> {
    checkOptions('the options of readBatches', options, WAIT_OPTIONS)
    return readBatches(this.#requests, this.#codecs, range, options)
  }

  /** As `Admin.listGroupOffsets`, without waiting for offsets in open transactions. */
  listPositions(groupIds: readonly string[], options: AdminOptions = {}): Promise<GroupOffsets[]> {
    checkOptions('the options of listPositions', options, WAIT_OPTIONS)
    return listGroupOffsets(this.#requests, groupIds, options, false)
  }

  /** @internal The positions of all groups of a type. It fails if some have no coordinator. */
  async readPositions(
    type: GroupType,
    options: AdminOptions,
  ): Promise<Pick<GroupPositions, 'groupId' | 'type' | 'offsets'>[]> {
    const { groups, gap, denied } = await this.readAvailablePositions(type, options)
    throwFailures('Cannot list committed offsets', denied)
    if (gap !== null) throw gapError('Cannot list committed offsets', gap)
    return groups
  }

  /** @internal Like `readPositions`, but reports what is missing instead of failing. */
  async readAvailablePositions(
    type: GroupType,
    options: Omit<PositionQuery, 'types'>,
  ): Promise<{
    readonly groups: Pick<GroupPositions, 'groupId' | 'type' | 'offsets'>[]
    readonly gap: ListingGap | null
    readonly unavailable: Pick<GroupPositions, 'groupId' | 'unavailable'>[]
    /** The groups that this user may list, but not describe. */
    readonly denied: readonly ItemFailure[]
  }> {
    checkOptions('the options of a read of positions', options, {
      ...WAIT_OPTIONS,
      attemptsMax: true,
      leaderWaitMs: true,
    })
    const { groups, failures, gap } = await readGroupPositions(this.#requests, { ...options, types: [type] })
    const isDenied = ({ error }: ItemFailure): boolean => error.code === 'GROUP_AUTHORIZATION_FAILED'
    throwFailures(
      'Cannot list committed offsets',
      failures.filter((failure) => !isDenied(failure)),
    )
    return {
      groups: groups.map(({ groupId, offsets }) => ({
        groupId,
        type,
        offsets: offsets.map((one) => ({ ...one, metadata: applicationMetadata(one.metadata) })),
      })),
      gap,
      unavailable: groups.filter(({ unavailable }) => unavailable.length > 0),
      denied: failures.filter(isDenied),
    }
  }

  /** Lists the groups that have configs, including groups that do not exist yet. */
  async listConfiguredGroups(options: AdminOptions = {}): Promise<string[]> {
    checkOptions('the options of listConfiguredGroups', options, WAIT_OPTIONS)
    const attempted = 'Cannot list group configs'
    const response = await this.#requests.ask('ListConfigResources', attempted, options, (_, ready) => {
      // Version 0, of Kafka 3.7 to 4.0, lists only the configs of client metrics.
      if (ready.version('ListConfigResources') > 0) return { resourceTypes: [RESOURCE_TYPES.group] }
      throw new ClientError('CLIENT_UNSUPPORTED_BY_BROKER', `${attempted}: the broker is too old`)
    })
    if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode)
    return response.configResources.map(({ resourceName }) => resourceName)
  }

  /** Builds batches for `restoreBatches` from records with ascending offsets: one for each run without a gap. */
  async buildBatches(records: readonly RecordView[], compression: CodecName | 'none'): Promise<Uint8Array[]> {
    const codec = compression === 'none' ? null : await this.#codecs.load(compression)
    const batches: Uint8Array[] = []
    let builder = new BatchBuilder(0)
    for (const [index, record] of records.entries()) {
      builder.append(record)
      if (records[index + 1]?.offset === record.offset + 1) continue
      const baseOffset = record.offset + 1 - builder.recordCount
      const batch = builder.seal({ codec })
      assignOffsets(batch, 0, baseOffset, NO_LEADER_EPOCH)
      batches.push(batch)
      builder = new BatchBuilder(0)
    }
    return batches
  }

  /**
   * Appends batches at their own offsets, exactly once.
   *
   * @throws {ClientError} `OFFSET_OUT_OF_RANGE` if the log holds anything else from `startOffset` on, and others.
   */
  restoreBatches({ batches, ...range }: RestoredRange, options: AdminOptions = {}): Promise<void> {
    checkOptions('the options of restoreBatches', options, WAIT_OPTIONS)
    const attempted = `Cannot restore ${range.topic}-${range.partition}`
    return callLeader(this.#requests, range, attempted, options, async (link, timeoutMs) => {
      const sent = { signal: options.signal, timeoutMs: timeoutMs + ANSWER_GRACE_MS }
      const { errorCode, errorMessage } = await link.request(
        'RestoreBatches',
        { ...range, timeoutMs, records: batches },
        sent,
      )
      if (errorByCode(errorCode).name !== 'NONE') throw brokerError(attempted, errorCode, errorMessage)
    })
  }

  /** Returns the users' SCRAM credentials as the brokers store them. Needs ALTER on the cluster. */
  async exportCredentials(options: AdminOptions = {}): Promise<StoredCredential[]> {
    checkOptions('the options of exportCredentials', options, WAIT_OPTIONS)
    const attempted = 'Cannot export credentials'
    const response = await this.#requests.ask('ExportCredentials', attempted, options, () => ({
      users: null,
    }))
    if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode, response.errorMessage)
    return response.credentials.flatMap((credential) => {
      const variant = findScramVariant(credential.mechanism)
      return variant === undefined ? [] : { ...credential, mechanism: variant.name }
    })
  }

  /** Replaces existing credentials of the same user and mechanism. */
  async importCredentials(
    credentials: readonly StoredCredential[],
    options: AdminOptions = {},
  ): Promise<void> {
    checkOptions('the options of importCredentials', options, WAIT_OPTIONS)
    // Send separate requests for each mechanism, because a request may name a user only once.
    for (const { name: mechanism } of SCRAM_VARIANTS) {
      const waiting = credentials
        .filter((credential) => credential.mechanism === mechanism)
        .map((credential) => ({
          ...credential,
          mechanism: SCRAM[mechanism].code,
          saltedPassword: new Uint8Array(0),
        }))
      while (waiting.length > 0) {
        const request = { deletions: [], upsertions: waiting.splice(0, CREDENTIALS_PER_REQUEST) }
        const { results } = await this.#requests.change(
          'AlterUserScramCredentials',
          'Cannot import credentials',
          options,
          () => request,
        )
        const failed = results.find(({ errorCode }) => errorCode !== 0)
        if (failed !== undefined)
          throw brokerError(`Cannot import user '${failed.user}'`, failed.errorCode, failed.errorMessage)
      }
    }
  }
}
