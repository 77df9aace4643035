/** Mistakes in telling corruption from torn writes, in setting bytes aside, and in the bounds on disk space and producers. */
import type { PlantedBug } from '../planted-bug.ts'

export const DISK_BUGS: readonly PlantedBug[] = [
  {
    id: 'corruption-counts-as-torn',
    file: 'src/log/recovery/invalid-tail.ts',
    find: 'last.endOffset > end.offset &&',
    replace: 'false &&',
    what: 'a corrupt batch past the recovery point is truncated like a torn one',
    breaks: ['D3'],
    scenarios: ['ST-2'],
    catcher: {
      test: { file: 'test/log/recovery/synced-loss.test.ts', name: 'D3: is incomplete after a flipped bit' },
    },
  },
  {
    id: 'lost-sector-counts-as-corruption',
    file: 'src/log/fs/torn-write.ts',
    find: 'if (isZero(bytes.subarray(at, next))) return true',
    replace: '',
    what: 'a power cut that reorders sectors makes logs incomplete',
    breaks: ['D2'],
    scenarios: ['ST-1'],
    catcher: {
      test: {
        file: 'test/log/recovery/synced-loss.test.ts',
        name: 'D2: is never incomplete after a power cut alone',
      },
    },
  },
  {
    id: 'incomplete-marker-missing',
    file: 'src/log/recovery/synced-loss.ts',
    find: 'await writeIncompleteMarker(ports.files, directory)',
    replace: '',
    what: 'a restart forgets that a log is incomplete',
    breaks: ['D3'],
    scenarios: ['ST-12'],
    catcher: {
      test: { file: 'test/log/recovery/synced-loss.test.ts', name: 'stays incomplete across restarts' },
    },
  },
  {
    id: 'complete-before-sync',
    file: 'src/log/partition-log.ts',
    find: 'await core.writer.flushTo(Math.min(endOffset, core.offsets.end))',
    replace:
      'await removeIncompleteMarker(core.ports.files, this.directory); this.#isIncomplete = false; return',
    what: 'a log counts as complete before its refetched records are synced',
    breaks: ['D1'],
    scenarios: [],
    catcher: {
      test: { file: 'test/log/recovery/synced-loss.test.ts', name: 'stays incomplete across restarts' },
    },
  },
  {
    id: 'corrupt-tail-dropped-without-space',
    file: 'src/log/recovery/synced-loss.ts',
    find: 'isTailLost && !evidence.isSalvaged',
    replace: 'false',
    what: 'recovery deletes a corrupt tail that it has no space to copy',
    breaks: ['D3'],
    scenarios: ['ST-8'],
    catcher: {
      test: {
        file: 'test/log/recovery/synced-loss.test.ts',
        name: 'D3: is quarantined unchanged if there is no space',
      },
    },
  },
  {
    id: 'sync-proof-ignored',
    file: 'src/log/journal/journal-reader.ts',
    find: 'if ((frame?.syncedBytes ?? 0) > position) return true',
    replace: '',
    what: 'a zeroed sector in the synced part of the journal counts as torn',
    breaks: ['D1'],
    scenarios: ['ST-2'],
    catcher: {
      test: { file: 'test/log/recovery/synced-loss.test.ts', name: 'D1: is recognized by a sync proof' },
    },
  },
  {
    id: 'sync-proof-covers-own-commit',
    file: 'src/log/journal/journal.ts',
    find: 'builder.seal(file.sequence, syncedBytes)',
    replace: 'builder.seal(file.sequence, syncedBytes === null ? null : file.size)',
    what: 'a frame claims that the earlier frames of its own commit were synced',
    breaks: ['D2'],
    scenarios: ['ST-1'],
    catcher: {
      test: { file: 'test/log/recovery/synced-loss.test.ts', name: 'D2: is not damaged by a lost sector' },
    },
  },
  {
    id: 'replay-bridges-damage',
    file: 'src/log/journal/journal-replay.ts',
    find: 'if (found.length > 0 && entry.stretch !== found[0]!.stretch) break',
    replace: '',
    what: 'replay joins revoked entries to newer ones across a damaged part',
    breaks: ['D2'],
    scenarios: ['ST-2'],
    catcher: {
      test: {
        file: 'test/log/recovery/synced-loss.test.ts',
        name: 'D2: does not join entries across damage',
      },
    },
  },
  {
    id: 'unopened-log-escapes-journal-damage',
    file: 'src/log/manager/log-loader.ts',
    find: 'if (damagedPaths.size > 0)',
    replace: 'if (false)',
    what: 'a log that opens after a damaged journal was set aside counts as complete',
    breaks: ['D1'],
    scenarios: ['ST-10'],
    catcher: {
      test: {
        file: 'test/log/recovery/synced-loss.test.ts',
        name: 'D1: makes a log incomplete that opens only later',
      },
    },
  },
  {
    id: 'truncation-preserves-nothing',
    file: 'src/log/log-truncation.ts',
    find: 'isFirst && preserve ? await',
    replace: 'false ? await',
    what: 'a truncation deletes the records that it should set aside',
    breaks: ['D1'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/log/recovery/synced-loss.test.ts',
        name: 'leaves the records in the log or set aside',
      },
    },
  },
  {
    id: 'clients-take-the-reserve',
    file: 'src/log/partition-log.ts',
    find: "if (this.#space?.admits(size) === false) return 'the disk is full'",
    replace: '',
    what: 'a leader accepts records within the disk reserve',
    breaks: ['S3'],
    scenarios: ['ST-8'],
    catcher: { test: { file: 'test/log/manager/disk-reserve.test.ts', name: 'warns, then rejects records' } },
  },
  {
    id: 'reserve-file-never-released',
    file: 'src/log/space/reserve-file.ts',
    find: 'if (size >= current) return false',
    replace: 'if (size >= 0) return false',
    what: 'metadata and recovery get no space on a disk that another program has filled',
    breaks: ['S3'],
    scenarios: ['ST-8'],
    catcher: {
      test: { file: 'test/log/manager/disk-reserve.test.ts', name: 'pays for checkpoints and restarts' },
    },
  },
  {
    id: 'active-producers-forgotten',
    file: 'src/log/state/producer-budget.ts',
    find: 'state.expire(nowMs, RETRY_WINDOW_MS)',
    replace: 'state.expire(nowMs, 0)',
    what: 'a log at its limit forgets producers that may still retry',
    breaks: ['P1'],
    scenarios: ['TX-5'],
    catcher: {
      test: {
        file: 'test/log/manager/producer-budget.test.ts',
        name: 'S1 TX-5: rejects new producers at the limit',
      },
    },
  },
  {
    id: 'deleted-topic-stays',
    file: 'src/broker/partitions/stray-logs.ts',
    find: 'deletedTopicIds.has(topicId)',
    replace: 'false',
    what: 'the logs of a topic that was deleted while the broker was down stay on its disk',
    breaks: ['D7'],
    scenarios: ['ST-5'],
    catcher: {
      test: {
        file: 'test/sim/scenarios/broker/strays.test.ts',
        name: 'ST-5: a broker removes the topics that were deleted',
      },
    },
  },
]
