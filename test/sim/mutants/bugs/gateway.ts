/** Mutants of the HTTP gateway. The title of each catching test begins with the invariant. */
import type { PlantedBug } from '../planted-bug.ts'

function mutant(
  id: string,
  file: string,
  [find, replace]: readonly [string, string],
  what: string,
  name: string,
): PlantedBug {
  const catcher = { test: { file: 'test/sim/scenarios/services/gateway/event-streams.test.ts', name } }
  return {
    id,
    file: `src/services/gateway/${file}.ts`,
    find,
    replace,
    what,
    breaks: [name.slice(0, 3)],
    scenarios: [],
    catcher,
  }
}

const RANDOM = 'HG1: pages get each record once'

export const GATEWAY_BUGS: readonly PlantedBug[] = [
  mutant(
    'event-id-repeats',
    'event-stream',
    ['offset: offset + 1', 'offset'],
    'an ID names its own record as the next',
    RANDOM,
  ),
  mutant(
    'full-stream-skips',
    'event-stream',
    ['this.fallBehind(feed, chunk.start)', 'this.fallBehind(feed, chunk.end)'],
    'a full stream loses a chunk',
    'HG1: a slow page',
  ),
  mutant(
    'replay-repeats',
    'event-stream',
    ['if (event.offset < offset) continue', ''],
    'a stream that resumes inside a chunk gets all of it',
    RANDOM,
  ),
  mutant(
    'event-id-shared-while-behind',
    'event-stream',
    ['this.#behind === null ? shared.get(this.#sharingKey) : undefined', 'shared.get(this.#sharingKey)'],
    'a stream that is behind gets the ID of a live one',
    'HG1: an ID keeps the position',
  ),
  mutant(
    'stream-has-aborted-records',
    'record-chunks',
    ['&& !isAborted', ''],
    'aborted records become events',
    'HG1: a stream has no open',
  ),
  mutant(
    'stream-resumes-by-offset-alone',
    'partition-feed',
    ['isVerified || epoch === this.position.epoch', 'true'],
    'a position from before a truncation goes live',
    'HG2: a truncation',
  ),
  mutant(
    'feed-jumps-silently',
    'partition-feed',
    ['this.#listener.onGap(this)', ''],
    'live streams are not told of a gap',
    'HG2: a truncation',
  ),
  mutant(
    'key-index-outlives-truncation',
    'partition-feed',
    ['this.#trim(-1)\n    this.#endGeneration()', 'this.#trim(-1)'],
    'the keys of lost records hide those that took their offsets',
    'HG2: do not rely on the keys',
  ),
  mutant(
    'key-index-skips-deleted-records',
    'partition-feed',
    ['offset < this.#ports.source.startOffsetOf(this.topicPartition)', 'offset < 0'],
    'a stream passes deleted records without a reset',
    'HG2: never skip deleted records without a notice',
  ),
  mutant(
    'key-index-skips-own-record',
    'key-index',
    ['position = { offset, epoch', 'position = { offset: offset + 1, epoch'],
    'a stream skips the record that the index has found for it',
    'HG1: read nothing for a resumption',
  ),
  mutant(
    'stale-leader-resets-stream',
    'log-source',
    ['(await this.#broker.syncMetadata())', 'true'],
    'a replaced leader reports a truncation',
    'HG2: a replaced leader',
  ),
  mutant(
    'empty-epoch-resets-stream',
    'log-source',
    ['!from.isExact && endOffset >= from.offset', 'false'],
    'an epoch without records counts as a truncation',
    'HG2: leader epochs without',
  ),
  mutant(
    'http-produce-repeats-append',
    'produce-outcome',
    ['logStartOffset >= 0', 'false'],
    'a failure after the append counts as not written',
    'HG3: a leader that is replaced',
  ),
]
