/**
 * The data that a classic-protocol member supplies about itself, in the form that a consumer-protocol group
 * stores.
 */
import { maxOf } from '../../../../base/arrays.ts'
import { hasSameProtocols, type MemberClaim } from '../classic/classic-member.ts'
import {
  readSubscription,
  type ConsumerSubscription,
  type NamedPartitions,
} from '../classic/consumer-protocol.ts'
import type { ConsumerMember } from './consumer-member.ts'
import { isSameMetadata } from './group-step.ts'
import { isSubscriptionWithinBounds } from './heartbeat-checks.ts'

/** The only protocol type whose subscriptions and assignments the coordinator can parse. */
export const CONSUMER_PROTOCOL_TYPE = 'consumer'

export interface ReadClaim {
  /** The subscribed topics, taken from the member's preferred assignment strategy. */
  readonly topics: readonly string[]
  readonly rackId: string | null
  /**
   * The union of the partitions that the member reports as owned under each of its assignment strategies. Listing too many is
   * safe, because they are revoked later. An omitted partition could be assigned to a second member.
   */
  readonly owned: readonly NamedPartitions[]
  /** The generation in which the member got those partitions, or -1 if it does not report one. */
  readonly ownedGeneration: number
}

/**
 * Parses the subscriptions in a member's JoinGroup data.
 *
 * @returns The parsed data, or a human-readable reason why it is invalid.
 */
export function readClaim({ protocols }: MemberClaim): ReadClaim | string {
  const subscriptions: ConsumerSubscription[] = []
  for (const [name, metadata] of protocols) {
    const subscription = readSubscription(metadata)
    if (subscription === null) return `its metadata for ${JSON.stringify(name)} is not a valid subscription`
    subscriptions.push(subscription)
  }
  const { topics, rackId } = subscriptions[0]!
  if (!isSubscriptionWithinBounds(topics))
    return `its subscription to ${topics.length} topics exceeds the size limit`
  return {
    topics,
    rackId,
    owned: subscriptions.flatMap(({ owned }) => owned),
    ownedGeneration: maxOf(subscriptions.map(({ generation }) => generation)),
  }
}

/** Applies a JoinGroup's data to a member. Returns `base` itself if nothing changed. */
export function withClaim(
  base: ConsumerMember,
  instanceId: string | null,
  claim: MemberClaim,
  { topics, rackId }: ReadClaim,
): ConsumerMember {
  const updated: ConsumerMember = {
    ...base,
    instanceId,
    rackId,
    clientId: claim.clientId,
    clientHost: claim.clientHost,
    topicNames: [...new Set(topics)].sort(),
    pattern: null,
    rebalanceTimeoutMs: claim.rebalanceTimeoutMs,
    assignorName: null,
    classicMetadata: isSameAsClaimed(base, claim)
      ? base.classicMetadata
      : {
          sessionTimeoutMs: claim.sessionTimeoutMs,
          supportedProtocols: Array.from(claim.protocols, ([name, metadata]) => ({ name, metadata })),
        },
  }
  return isSameMetadata(base, updated) ? base : updated
}

function isSameAsClaimed(member: ConsumerMember, claim: MemberClaim): boolean {
  if (!speaksClassic(member)) return false
  const before = claimOfMember(member)
  return before.sessionTimeoutMs === claim.sessionTimeoutMs && hasSameProtocols(before, claim)
}

/** Rebuilds the JoinGroup data of a member that uses the classic protocol. */
export function claimOfMember(member: ConsumerMember & ClassicSpeaker): MemberClaim {
  const { clientId, clientHost, rebalanceTimeoutMs, classicMetadata } = member
  return {
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    sessionTimeoutMs: classicMetadata.sessionTimeoutMs,
    protocols: new Map(classicMetadata.supportedProtocols.map(({ name, metadata }) => [name, metadata])),
  }
}

interface ClassicSpeaker {
  readonly classicMetadata: NonNullable<ConsumerMember['classicMetadata']>
}

/** A member that speaks the classic protocol. */
export type ClassicSpeakingMember = ConsumerMember & ClassicSpeaker

export function speaksClassic(member: ConsumerMember): member is ClassicSpeakingMember {
  return member.classicMetadata !== null
}
