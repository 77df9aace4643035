/** Mistakes in the reuse of buffers, and in which partitions a consumer's session visits. */
import type { PlantedBug } from '../planted-bug.ts'

const reuse = { test: { file: 'test/sim/scenarios/broker/buffer-reuse.test.ts', name: 'R9: every replica' } }
const sessions = (name) => ({ test: { file: 'test/broker/handlers/fetch-sessions.test.ts', name } })

export const BUFFER_BUGS: readonly PlantedBug[] = [
  {
    id: 'eviction-frees-an-unjournaled-batch',
    file: 'src/log/write/log-writer.ts',
    find: 'this.#host.written(this.#writtenEndOffset)',
    replace:
      'for (const batch of (write.batches as CachedBatch[]).splice(0)) batch.release()\nthis.#host.written(this.#writtenEndOffset)',
    what: 'a batch is released after its segment write, before the journal has copied it',
    breaks: ['R9'],
    scenarios: [],
    catcher: reuse,
  },
  {
    id: 'response-holds-no-buffer',
    file: 'src/log/write/tail-cache.ts',
    find: 'else lease.hold(batch.holders)',
    replace: '',
    what: 'a response refers to cached batches without holding their buffers',
    breaks: ['R9'],
    scenarios: [],
    catcher: { test: { file: 'test/log/write/tail-cache.test.ts', name: 'R9: a read keeps its bytes' } },
  },
  {
    id: 'message-shares-the-hold-of-its-chunk',
    file: 'src/env/length-prefix.ts',
    find: 'holdersOf(chunk)?.hold()',
    replace: '',
    what: 'a message that lies whole in one read is freed when that read has been parsed',
    breaks: ['R9'],
    scenarios: [],
    catcher: reuse,
  },
  {
    id: 'resting-partition-wakes-no-fetch',
    file: 'src/broker/handlers/records/fetch.ts',
    find: 'changed?.watch(wake)',
    replace: '',
    what: 'a record for a resting partition waits for the end of the fetch',
    breaks: ['S3'],
    scenarios: [],
    catcher: sessions('wakes a waiting fetch'),
  },
  {
    id: 'unread-partition-rests',
    file: 'src/broker/handlers/records/fetch-targets.ts',
    find: 'request.fetchOffset === endOffset &&',
    replace: 'request.fetchOffset <= endOffset &&',
    what: 'a partition rests although the consumer has not moved past its records',
    breaks: ['S3'],
    scenarios: [],
    catcher: sessions('sends a record again'),
  },
]
