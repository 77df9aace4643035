/** Mistakes in the client: the idempotent producer and the consumer. */
import type { PlantedBug } from '../planted-bug.ts'

export const CLIENT_BUGS: readonly PlantedBug[] = [
  {
    id: 'no-answer-is-a-no',
    file: 'src/client/producer/batch-outcomes.ts',
    find: `    batch.mayBeInLog ||= wasSent
`,
    replace: '',
    what: 'a producer takes a batch whose answer was lost for one that is not in the log',
    breaks: ['P1', 'R13'],
    scenarios: ['TX-1'],
    catcher: {
      test: {
        file: 'test/client/producer/exactly-once.test.ts',
        name: 'writes each record at most once, the acknowledged ones where it says, in the order sent (TX-1)',
      },
    },
  },
  {
    id: 'retries-overtake',
    file: 'src/client/producer/partition-queue.ts',
    find: 'if (retry !== undefined) return this.#inFlight.length === 0 ? retry : null',
    replace: 'if (retry !== undefined && this.#inFlight.length === 0) return retry',
    what: 'new batches of a partition leave while older ones wait to be sent again',
    breaks: ['P1', 'S3'],
    scenarios: ['TX-2'],
    catcher: {
      test: {
        file: 'test/client/producer/producer.test.ts',
        name: 'retries batches of a partition in order, one at a time, before new ones',
      },
    },
  },
  {
    id: 'answers-from-before-a-seek',
    file: 'src/client/consumer/fetch-responses.ts',
    find: 'if (partition === undefined || sent?.generation !== partition.generation) continue',
    replace: 'if (partition === undefined || sent === undefined) continue',
    what: 'a consumer takes the answer to a fetch from before it went elsewhere',
    breaks: ['R9'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/consumer/consumer.test.ts',
        name: 'drops the answer to a fetch from before a seek',
      },
    },
  },
  {
    id: 'lag-by-the-last-answer',
    file: 'src/client/consumer/fetch-responses.ts',
    find: 'Math.max(partition.highWatermark, one.highWatermark)',
    replace: 'one.highWatermark',
    what: 'what a consumer is told of the high watermark falls when a new leader does not know yet how far the last one had come',
    breaks: ['R7'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/consumer/consumer.test.ts',
        name: 'R7: a new leader that does not know yet how far its predecessor had come takes nothing back of what was committed',
      },
    },
  },
  {
    id: 'refused-and-forgotten',
    file: 'src/client/producer/batch-outcomes.ts',
    find: 'if (queue.hasGapBefore(batch)) this.#again(queue, batch)',
    replace: 'if (queue.hasGapBefore(batch)) queue.retry(batch)',
    what: 'a batch that was refused behind one without an answer waits for it, and nobody looks at it again when that one has failed',
    breaks: ['S2'],
    scenarios: ['TX-1'],
    catcher: {
      test: {
        file: 'test/client/cluster/leaders.test.ts',
        name: 'S2: what a new leader refuses behind a batch that the old one never answers is sent when the time of that one is over',
      },
    },
  },
  {
    id: 'lingers-by-a-difference',
    file: 'src/client/producer/partition-queue.ts',
    find: 'return options.nowMs >= batch.createdAtMs + options.lingerMs ? batch : null',
    replace: 'return options.nowMs - batch.createdAtMs >= options.lingerMs ? batch : null',
    what: 'a batch is not due at the very time for which the timer was set: a rounding away',
    breaks: ['S3'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/producer/producer.test.ts',
        name: 'S3: sends when lingerMs is over, wherever sums and differences of times round to',
      },
    },
  },
  {
    id: 'deletion-goes-by-old-leaders',
    file: 'src/client/cluster/leader-calls.ts',
    find: 'open = open.filter((item) => isRetriable(results.get(item)))',
    replace: 'open = []',
    what: 'a call to a leader is not retried at its successor',
    breaks: ['S3'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/cluster/stale-metadata.test.ts',
        name: 'S3: deleteRecords outlasts the',
      },
    },
  },
  {
    id: 'skips-before-the-dead-letter',
    file: 'src/client/consumer/bad-records.ts',
    find: 'policy.deadLetterTopic)\nreturn false',
    replace: 'policy.deadLetterTopic)\nreturn true',
    what: 'a record is skipped before its dead-letter copy is acknowledged',
    breaks: ['G4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/consumer/deserialize-policy.test.ts',
        name: 'commits past a bad record only after the dead-letter topic has it',
      },
    },
  },
  {
    id: 'pipe-ignores-the-write',
    file: 'src/client/group/loops/pipe.ts',
    find: 'await writer.write(chunk)',
    replace: 'writer.write(chunk).catch(() => undefined)',
    what: 'pipeTo counts a record as processed when its write begins',
    breaks: ['G4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/group/streams.test.ts',
        name: 'fails when the destination is destroyed during a write that never completes',
      },
    },
  },
]
