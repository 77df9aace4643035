/**
 * Builds the response to DescribeQuorum (KIP-595, KIP-836): the progress of each replica of the metadata log.
 * Its one partition is `__cluster_metadata-0`; only the active controller can describe it. Times are wall-clock ms on the
 * controller's machine.
 */
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import type { QuorumDescription } from '../../raft/raft-options.ts'
import { listedVoters } from './voter-changes.ts'

const METADATA_TOPIC = '__cluster_metadata'
const NONE = -1
/**
 * How long a node that refuses to follow this quorum leader stays listed in `refusingIds`. The node repeats its refusal after
 * each fetch timeout.
 */
const REFUSAL_MS = 10_000

type Request = RequestOf<'DescribeQuorum'>
type Response = ResponseOf<'DescribeQuorum'>
type Partition = Response['topics'][number]['partitions'][number]
type ReplicaState = Partition['currentVoters'][number]

/**
 * @param quorum - Null where this node is not the active controller: every partition then gets
 *   NOT_LEADER_OR_FOLLOWER, and the whole request gets NOT_CONTROLLER.
 */
export function describeQuorum(
  request: Request,
  quorum: QuorumDescription | null,
  image: ClusterImage | null,
  clock: Clock | null,
): Response {
  // As in Kafka, nodes are listed only together with the quorum.
  const isRequested = request.topics.some(
    ({ topicName, partitions }) =>
      topicName === METADATA_TOPIC && partitions.some(({ partitionIndex }) => partitionIndex === 0),
  )
  const voters = isRequested && quorum !== null ? quorum.voters : []
  const nodes = voters.map(({ id, endpoints }) => {
    const known = (id === quorum?.leaderId ? quorum.ownEndpoints : endpoints) ?? []
    return { id, listeners: known.length > 0 ? known : (image?.brokers.get(id)?.listeners ?? []) }
  })
  return {
    errorCode: errorCode(quorum === null ? 'NOT_CONTROLLER' : 'NONE'),
    errorMessage: quorum === null ? null : '',
    topics: request.topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) => {
        const isKnown = topicName === METADATA_TOPIC && partitionIndex === 0
        if (!isKnown) return unknown(partitionIndex, 'UNKNOWN_TOPIC_OR_PARTITION')
        if (quorum === null || clock === null) return unknown(partitionIndex, 'NOT_LEADER_OR_FOLLOWER')
        return described(quorum, clock)
      }),
    })),
    nodes: nodes.map(({ id, listeners }) => ({
      nodeId: id,
      // Kafka's tools accept only upper-case listener names.
      listeners: listeners.map(({ name, host, port }) => ({ name: name.toUpperCase(), host, port })),
    })),
  }
}

function described(quorum: QuorumDescription, clock: Clock): Partition {
  const wallOf = (monotonicMs: number): number =>
    Number.isFinite(monotonicMs) ? Math.round(clock.wallTimeMs() - clock.monotonicMs() + monotonicMs) : NONE
  const replicas = new Map(
    quorum.replicas.map((replica): [string, ReplicaState] => [
      `${replica.id} ${replica.directoryId}`,
      {
        replicaId: replica.id,
        replicaDirectoryId: replica.directoryId,
        logEndOffset: replica.logEndOffset,
        lastFetchTimestamp: wallOf(replica.lastFetchMs),
        // The leader updates `lastCaughtUpMs` only when a fetch completes. A caught-up replica's fetch may still be waiting, so
        // count its fetch time too.
        lastCaughtUpTimestamp: wallOf(
          replica.logEndOffset >= quorum.durableEndOffset
            ? Math.max(replica.lastCaughtUpMs, replica.lastFetchMs)
            : replica.lastCaughtUpMs,
        ),
      },
    ]),
  )
  const currentVoters = listedVoters(quorum).map(({ id, directoryId }): ReplicaState => {
    const key = `${id} ${directoryId}`
    const seen = replicas.get(key)
    replicas.delete(key)
    if (seen !== undefined) return seen
    const isLeader = id === quorum.leaderId
    const nowMs = isLeader ? Math.round(clock.wallTimeMs()) : NONE
    return {
      replicaId: id,
      replicaDirectoryId: directoryId,
      logEndOffset: isLeader ? quorum.durableEndOffset : NONE,
      lastFetchTimestamp: nowMs,
      lastCaughtUpTimestamp: nowMs,
    }
  })
  return {
    partitionIndex: 0,
    errorCode: 0,
    errorMessage: '',
    leaderId: quorum.leaderId ?? NONE,
    leaderEpoch: quorum.leaderEpoch,
    highWatermark: quorum.highWatermark,
    currentVoters,
    observers: [...replicas.values()],
    refusingIds: quorum.replicas
      .filter(
        ({ refusesLeader, lastFetchMs }) =>
          refusesLeader === true && clock.monotonicMs() - lastFetchMs <= REFUSAL_MS,
      )
      .map(({ id }) => id),
    formerVoters: quorum.voters.flatMap(({ id, formerDirectoryId }) =>
      formerDirectoryId === undefined ? [] : [{ replicaId: id, replicaDirectoryId: formerDirectoryId }],
    ),
  }
}

function unknown(
  partitionIndex: number,
  error: 'UNKNOWN_TOPIC_OR_PARTITION' | 'NOT_LEADER_OR_FOLLOWER',
): Partition {
  return {
    partitionIndex,
    errorCode: errorCode(error),
    errorMessage: null,
    leaderId: NONE,
    leaderEpoch: NONE,
    highWatermark: NONE,
    currentVoters: [],
    observers: [],
    refusingIds: [],
    formerVoters: [],
  }
}
