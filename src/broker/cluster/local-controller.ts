/**
 * Maps each controller API to a method of this node's controller, and to the response that rejects the request. Control plane.
 *
 * The response to a change that clients depend on waits until every live broker has applied it. A client
 * therefore finds a new topic on whichever broker it contacts next.
 */
import { createAcls, deleteAcls } from '../../controller/acls.ts'
import { rejectBalance } from '../../controller/balancer/balancer.ts'
import { alterClientQuotas } from '../../controller/client-quotas.ts'
import { alterPartition } from '../../controller/alter-partition.ts'
import { alterConfigs, incrementalAlterConfigs } from '../../controller/configs.ts'
import type { Controller } from '../../controller/controller.ts'
import { recordCommitPoints } from '../../controller/commit-points.ts'
import { disputeLeaders } from '../../controller/disputes.ts'
import { electLeaders } from '../../controller/elect-leaders.ts'
import { updateFeatures } from '../../controller/features.ts'
import { createPartitions } from '../../controller/partitions.ts'
import { commitQueue } from '../../controller/queues.ts'
import { alterPartitionReassignments } from '../../controller/reassignments.ts'
import { createTopics, deleteTopics } from '../../controller/topics.ts'
import type { Clock } from '../../env/index.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'
import type { ControllerApi, LocalController } from './controller-gateway.ts'
import { addVoter, removeVoter } from './voter-changes.ts'
import { describeQuorum } from './describe-quorum.ts'
import {
  alterScramCredentials,
  rejectCredentialChanges,
  withDerivedKeys,
} from '../../controller/scram-credentials.ts'
import type { Cryptography } from '../../env/crypto.ts'
import { commitRemoteLog } from '../../controller/remote-logs.ts'
import { rejectRestore } from '../../controller/bucket-restore.ts'
import { manageMirrors } from '../../controller/mirrors.ts'

export interface LocalControllerParts {
  readonly clusterId: string
  readonly sessionTimeoutMs: number
  readonly clock: Clock
  readonly controller: Controller
  readonly quorum: RaftQuorum
  readonly cryptography: Cryptography
  /** As `guardedSuperUsers`. */
  readonly superUsers: readonly string[]
  /** As `configuredPasswords`. */
  readonly findPasswords: (user: string) => readonly string[] | null
  readonly remote: () => BucketService
  /** Resolves when this broker has applied all committed metadata and, if asked, created and removed its logs. */
  readonly metadataInEffect: (withLogs: boolean) => Promise<void>
}

/** Handles the controller requests that also need the object storage bucket, such as creating a restore point. */
export interface BucketService {
  createRestorePoint(request: RequestOf<'CreateRestorePoint'>): ResponseOf<'CreateRestorePoint'>
  manage(request: RequestOf<'ManageBucket'>): Promise<ResponseOf<'ManageBucket'>>
  restore(request: RequestOf<'RestoreFromBucket'>): Promise<ResponseOf<'RestoreFromBucket'>>
}

interface Served<A extends ControllerApi> {
  decide(parts: LocalControllerParts, request: RequestOf<A>): Promise<ResponseOf<A>> | ResponseOf<A>
  reject(request: RequestOf<A>, error: ErrorName, message: string): ResponseOf<A>
}

/** How long a response waits for a change to reach every live broker, in ms. A slower broker is fenced before this time ends. */
const PROPAGATION_TIMEOUT_MS = 30_000

/** The requests whose response waits until every live broker has applied the change. */
const AWAITS_PROPAGATION: ReadonlySet<ControllerApi> = new Set<ControllerApi>([
  'AlterClientQuotas',
  'AlterConfigs',
  'CommitQueue',
  'CreateAcls',
  'CreatePartitions',
  'CreateTopics',
  'DeleteAcls',
  'DeleteTopics',
  'ElectLeaders',
  'IncrementalAlterConfigs',
  'RestoreFromBucket',
  'UpdateFeatures',
  'AlterUserScramCredentials',
])

/** The requests whose response also waits until the logs are created or removed. */
const CHANGES_LOGS: ReadonlySet<ControllerApi> = new Set<ControllerApi>([
  'CommitQueue',
  'CreatePartitions',
  'CreateTopics',
  'DeleteTopics',
  'RestoreFromBucket',
])

const served: { readonly [A in ControllerApi]: Served<A> } = {
  AddRaftVoter: {
    decide: (parts, request) => addVoter(parts, request),
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
    }),
  },
  AllocateProducerIds: {
    decide: async ({ controller }, request) => {
      const { error, firstId, count } = await controller.allocateProducerIds(request)
      return {
        throttleTimeMs: 0,
        errorCode: errorCode(error),
        producerIdStart: firstId,
        producerIdLen: count,
      }
    },
    reject: (_request, error) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      producerIdStart: -1,
      producerIdLen: 0,
    }),
  },
  AlterClientQuotas: {
    decide: ({ controller }, request) => controller.decide(alterClientQuotas, request),
    ...refusal(alterClientQuotas),
  },
  AlterConfigs: {
    decide: ({ controller }, request) => controller.alterConfigs(request),
    ...refusal(alterConfigs),
  },
  AlterPartition: {
    decide: ({ controller }, request) => controller.alterPartition(request),
    ...refusal(alterPartition),
  },
  AlterPartitionReassignments: {
    decide: ({ controller }, request) => controller.alterPartitionReassignments(request),
    ...refusal(alterPartitionReassignments),
  },
  AlterUserScramCredentials: {
    decide: async ({ clock, controller, cryptography, findPasswords, superUsers }, request) =>
      controller.decide(alterScramCredentials, {
        ...(await withDerivedKeys(cryptography, request, Math.floor(clock.wallTimeMs()), findPasswords)),
        superUsers,
      }),
    reject: rejectCredentialChanges,
  },
  BalanceCluster: {
    decide: ({ controller }, request) => controller.balanceCluster(request),
    reject: (_request, error, message) => rejectBalance(error, message),
  },
  BrokerHeartbeat: {
    decide: async ({ controller }, request) => {
      const { openedMetadataOffset: opened, currentMetadataOffset: applied } = request
      const answer = await controller.heartbeat({
        brokerId: request.brokerId,
        brokerEpoch: request.brokerEpoch,
        metadataEndOffset: applied + 1,
        openedEndOffset: (opened < -1 ? applied : opened) + 1,
        disk: { isStalled: request.isDiskStalled, syncMs: request.diskSyncMs },
        reach: { reachableIds: request.reachableBrokers, unreachableIds: request.unreachableBrokers },
        minInsyncReplicas: request.minInsyncReplicas,
        wantsFence: request.wantFence,
        wantsShutdown: request.wantShutDown,
      })
      const { isCaughtUp, isFenced, mayShutDown: shouldShutDown } = answer
      const shouldProbe = controller.hasUnreachableBroker
      return {
        throttleTimeMs: 0,
        errorCode: errorCode(answer.error),
        isCaughtUp,
        isFenced,
        shouldShutDown,
        shouldProbe,
        metadataEndOffset: controller.image.endOffset,
      }
    },
    reject: (_request, error) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      isCaughtUp: false,
      isFenced: true,
      shouldShutDown: false,
      shouldProbe: false,
      metadataEndOffset: 0,
    }),
  },
  BrokerRegistration: {
    decide: async ({ controller, sessionTimeoutMs }, request) => {
      const { error, brokerEpoch } = await controller.registerBroker(request)
      return { throttleTimeMs: 0, errorCode: errorCode(error), brokerEpoch, sessionTimeoutMs }
    },
    reject: (_request, error) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      brokerEpoch: -1,
      sessionTimeoutMs: 0,
    }),
  },
  CommitQueue: {
    decide: ({ controller }, request) => controller.commitQueue(request),
    ...refusal(commitQueue),
  },
  CommitRemoteLog: {
    decide: ({ controller }, request) => controller.decide(commitRemoteLog, request),
    ...refusal(commitRemoteLog),
  },
  CreateAcls: {
    decide: ({ controller }, request) => controller.decide(createAcls, request),
    ...refusal(createAcls),
  },
  CreatePartitions: {
    decide: ({ controller }, request) => controller.createPartitions(request),
    ...refusal(createPartitions),
  },
  CreateRestorePoint: {
    decide: ({ remote }, request) => remote().createRestorePoint(request),
    reject: ({ sinceMs }, error, errorMessage) => ({
      errorCode: errorCode(error),
      errorMessage,
      sinceMs,
      timestampMs: -1,
      problem: null,
      keepsBranches: false,
    }),
  },
  CreateTopics: {
    decide: ({ controller }, request) => controller.createTopics(request),
    ...refusal(createTopics),
  },
  DeleteAcls: {
    decide: ({ controller }, request) => controller.decide(deleteAcls, request),
    ...refusal(deleteAcls),
  },
  DeleteTopics: {
    decide: ({ controller }, request) => controller.deleteTopics(request),
    ...refusal(deleteTopics),
  },
  DescribeQuorum: {
    decide: ({ clock, controller, quorum }, request) =>
      describeQuorum(request, controller.isActive ? quorum.describe() : null, controller.image, clock),
    reject: (request, error, message) => ({
      ...describeQuorum(request, null, null, null),
      errorCode: errorCode(error),
      errorMessage: message,
    }),
  },
  DrainBroker: {
    decide: async ({ controller }, request) => {
      const { error, ...drained } = await controller.drainBroker(request.brokerId)
      return { throttleTimeMs: 0, errorCode: errorCode(error), ...drained }
    },
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
      startedCount: 0,
      leftCount: 0,
      stuckCount: 0,
    }),
  },
  ElectLeaders: {
    decide: ({ controller }, request) => controller.electLeaders(request),
    ...refusal(electLeaders),
  },
  IncrementalAlterConfigs: {
    decide: ({ controller }, request) => controller.incrementalAlterConfigs(request),
    ...refusal(incrementalAlterConfigs),
  },
  ListPartitionReassignments: {
    decide: ({ controller }, request) => controller.listPartitionReassignments(request),
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
      topics: [],
    }),
  },
  ManageMirrors: {
    decide: ({ controller }, request) => controller.decide(manageMirrors, request),
    ...refusal(manageMirrors),
  },
  ManageBucket: {
    decide: ({ remote }, request) => remote().manage(request),
    reject: (_request, error, errorMessage) => ({ errorCode: errorCode(error), errorMessage, points: [] }),
  },
  RemoveRaftVoter: {
    decide: (parts, request) => removeVoter(parts, request),
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
    }),
  },
  RenewLeaderEpochs: {
    decide: async ({ controller }, request) => {
      const { error, errorMessage } = await controller.renewLeaderEpochs(request)
      return { throttleTimeMs: 0, errorCode: errorCode(error), errorMessage }
    },
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
    }),
  },
  ResignReplicas: {
    decide: async ({ controller }, request) => {
      const { error, errorMessage } =
        request.logEnds.length > 0
          ? { error: await controller.reportLogs(request), errorMessage: null }
          : request.disputes.length > 0
            ? { error: await controller.decide(disputeLeaders, request), errorMessage: null }
            : request.commitPoints.length > 0
              ? { error: await controller.decide(recordCommitPoints, request), errorMessage: null }
              : await controller.resignReplicas(request)
      return { throttleTimeMs: 0, errorCode: errorCode(error), errorMessage }
    },
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
    }),
  },
  RestoreFromBucket: {
    decide: ({ remote }, request) => remote().restore(request),
    reject: (_request, error, message) => rejectRestore(error, message),
  },
  UnregisterBroker: {
    decide: async ({ controller }, request) => {
      const { error, errorMessage } = await controller.unregisterBroker(request.brokerId)
      return { throttleTimeMs: 0, errorCode: errorCode(error), errorMessage }
    },
    reject: (_request, error, errorMessage) => ({
      throttleTimeMs: 0,
      errorCode: errorCode(error),
      errorMessage,
    }),
  },
  UpdateFeatures: {
    decide: ({ controller }, request) => controller.updateFeatures(request),
    ...refusal(updateFeatures),
  },
}

/** The names of the APIs that the active controller handles. */
export const CONTROLLER_APIS = Object.keys(served) as readonly ControllerApi[]

export function localController(parts: LocalControllerParts): LocalController {
  return {
    async decide<A extends ControllerApi>(api: A, request: RequestOf<A>): Promise<ResponseOf<A>> {
      const { controller } = parts
      const endOffset = controller.image.endOffset
      const response = await (served[api] as Served<A>).decide(parts, request)
      if (AWAITS_PROPAGATION.has(api) && controller.image.endOffset > endOffset) {
        const withLogs = CHANGES_LOGS.has(api)
        await controller.whenAppliedByLiveBrokers(
          controller.image.endOffset,
          PROPAGATION_TIMEOUT_MS,
          withLogs,
        )
        await parts.metadataInEffect(withLogs)
      }
      return response
    },
    refuse: (api, request, error, message) =>
      (served[api] as Served<typeof api>).reject(request, error, message),
  }
}

/** Wraps the `reject` method of a controller component, so that it can be called without its `this`. */
function refusal<Q, R>(concern: {
  reject(request: Q, error: ErrorName, message: string): R
}): {
  reject(request: Q, error: ErrorName, message: string): R
} {
  return { reject: (request, error, message) => concern.reject(request, error, message) }
}
