/** Mistakes in conditions on a key. */
import type { PlantedBug } from '../planted-bug.ts'

const histories = {
  test: { file: 'test/sim/scenarios/services/keys/coordination.slow.test.ts', name: 'accepts the histories' },
}
const conditions = (name: string) => ({ test: { file: 'test/client/keys/key-condition.test.ts', name } })

export const KEY_CONDITION_BUGS: readonly PlantedBug[] = [
  {
    id: 'key-table-misses-plain-append',
    file: 'src/broker/produce/append-checks.ts',
    find: 'if (keys !== null)',
    replace: 'if (keys !== null && (keys.unchangedSince.length > 0 || keys.hashes.fill(-1).length > 0))',
    what: 'only conditional appends update the table of keys',
    breaks: ['K8'],
    scenarios: [],
    catcher: histories,
  },
  {
    id: 'key-condition-off-by-one',
    file: 'src/broker/produce/key-conditions.ts',
    find: 'offsets.boundOf(hashes[index]!) >= since',
    replace: 'offsets.boundOf(hashes[index]!) > since',
    what: "a record at the condition's own offset is no conflict",
    breaks: ['K8'],
    scenarios: [],
    catcher: histories,
  },
  {
    id: 'new-leader-knows-no-keys',
    file: 'src/broker/produce/key-conditions.ts',
    find: 'new KeyOffsets(logEndOffset)',
    replace: 'new KeyOffsets(0 * logEndOffset)',
    what: 'a new leader assumes that no key has a record',
    breaks: ['K8'],
    scenarios: [],
    catcher: conditions('K8: holds through a failover'),
  },
  {
    id: 'key-table-misses-append',
    file: 'src/broker/produce/key-conditions.ts',
    find: 'known?.batchCount === leader.dataBatchCount',
    replace: 'known !== undefined',
    what: 'the table of keys is trusted after appends that it did not see',
    breaks: ['K8'],
    scenarios: [],
    catcher: conditions('K8: holds for records that were written while the setting was off'),
  },
  {
    id: 'key-table-skips-stored-keys',
    file: 'src/broker/produce/key-conditions.ts',
    find: 'this.#add(offsets, stored.hashes, stored.startOffset)',
    replace: 'this.#add(offsets, [], stored.startOffset)',
    what: 'a new leader extends its table without the keys that it has read',
    breaks: ['K8'],
    scenarios: [],
    catcher: conditions('K8: a new leader refuses only the keys that have changed'),
  },
  {
    id: 'key-table-trusts-compacted-log',
    file: 'src/broker/produce/stored-keys.ts',
    find: 'if (own === null) return null',
    replace: 'if (own === null) return { startOffset, hashes }',
    what: 'a new leader takes a record that compaction has removed for no change',
    breaks: ['K8'],
    scenarios: [],
    catcher: conditions('K8: counts a record that compaction has removed'),
  },
  {
    id: 'key-repeated-in-batch',
    file: 'src/records/append-conditions.ts',
    find: 'unchangedSince[index] = Infinity',
    replace: 'unchangedSince[index] = unchangedSince[index]!',
    what: 'two conditions on one key both hold in one batch',
    breaks: ['K8'],
    scenarios: [],
    catcher: conditions('K8: counts earlier records of the same batch'),
  },
  {
    id: 'key-table-forgets-on-growth',
    file: 'src/broker/produce/key-offsets.ts',
    find: 'this.#put(bucket + way, UNUSED, oldest)',
    replace: 'this.#put(bucket + way, UNUSED, -1)',
    what: 'a table that grows forgets the bound of evicted keys',
    breaks: ['K8'],
    scenarios: [],
    catcher: {
      test: { file: 'test/broker/produce/key-offsets.test.ts', name: 'K8: never reports a bound below' },
    },
  },
]
