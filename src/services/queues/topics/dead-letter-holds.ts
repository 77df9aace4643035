/**
 * Keeps the brokers' default retention from deleting dead letters. It covers a topic that has no `retention.ms` of its own, such as one
 * that was created by hand. Control plane.
 */
import type { Hold, HoldSource } from '../../../broker/retention-port.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import { ignoresDefaultRetention } from '../../../metadata/dead-letter-topics.ts'

const HOLD: Hold = {
  offset: 0,
  note: {
    message: "Dead letters are kept beyond the brokers' retention in",
    advice: "Set the topic's own retention.ms: -1 to keep them, or a time after which they may expire",
  },
}

export function deadLetterHolds(image: () => ClusterImage): HoldSource {
  return {
    appliesTo: (_, name) => ignoresDefaultRetention(image(), name),
    find: () => Promise.resolve([HOLD]),
  }
}
