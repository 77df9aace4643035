/**
 * The topics in a consumer's subscription, the metadata that members of protocol type `consumer` join with:
 *
 *   subscription := version: int16 | topics: [string] | userData: bytes | what later versions added     big-endian
 *   [string]     := count: int32 | that many of (length: int16 | UTF-8)
 *
 * Later versions only append, so that the topics are found in any of them. The coordinator ignores the fields after the topics.
 */
import { isSameBytes } from '../../../../bytes/is-same-bytes.ts'
import { ByteReader } from '../../../../bytes/byte-reader.ts'
import { DecodeError } from '../../../../bytes/decode-error.ts'
import type { MemberClaim } from './classic-member.ts'

/** The minimum encoded size of a topic name: just its length field. */
const TOPIC_BYTES_MIN = 2

/** @returns Null if the bytes are not a valid subscription. */
export function readSubscribedTopics(metadata: Uint8Array): ReadonlySet<string> | null {
  const reader = new ByteReader(metadata)
  try {
    if (reader.int16() < 0) return null
    const count = reader.int32()
    if (count < 0 || count * TOPIC_BYTES_MIN > reader.remaining) return null
    const topics = new Set<string>()
    for (let index = 0; index < count; index++) topics.add(reader.string(reader.int16()))
    return topics
  } catch (error) {
    // Bytes that do not decode belong to a client's custom protocol, which is not an error.
    if (error instanceof DecodeError) return null
    throw error
  }
}

/**
 * Whether two members subscribe to the same topics. If the metadata cannot be parsed, whether its bytes are
 * equal.
 */
export function isSameSubscription(protocolType: string, a: Uint8Array, b: Uint8Array): boolean {
  const topicsA = protocolType === 'consumer' ? readSubscribedTopics(a) : null
  const topicsB = protocolType === 'consumer' ? readSubscribedTopics(b) : null
  if (topicsA !== null && topicsB !== null) {
    return topicsA.size === topicsB.size && [...topicsA].every((topic) => topicsB.has(topic))
  }
  return isSameBytes(a, b)
}

interface Subscribers {
  readonly protocolType: string
  readonly members: Iterable<{ readonly claim: MemberClaim }> & { readonly size: number }
  /** Increases whenever the members or their protocols change. */
  readonly changeCount: number
}

/** Caches the union of all members' subscribed topics. The subscriptions are parsed again after any member changes. */
export class TopicsOfMembers {
  #changeCount = -1
  /** Null if the subscription of some member is unknown. */
  #topics: ReadonlySet<string> | null = null

  /** Whether any member subscribes to the topic under any of its protocols. Also true if the subscriptions cannot be parsed. */
  has(group: Subscribers, topic: string): boolean {
    if (group.members.size === 0) return false
    if (group.protocolType !== 'consumer') return true
    if (this.#changeCount !== group.changeCount) {
      this.#topics = unite(group.members)
      this.#changeCount = group.changeCount
    }
    return this.#topics?.has(topic) ?? true
  }
}

function unite(members: Subscribers['members']): ReadonlySet<string> | null {
  const topics = new Set<string>()
  for (const { claim } of members) {
    for (const metadata of claim.protocols.values()) {
      const wanted = readSubscribedTopics(metadata)
      if (wanted === null) return null
      for (const topic of wanted) topics.add(topic)
    }
  }
  return topics
}
