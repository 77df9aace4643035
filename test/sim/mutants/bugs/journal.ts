/** Mistakes in the write-ahead journal: what counts as committed, when entries may go, what a replay restores. */
import type { PlantedBug } from '../planted-bug.ts'

export const JOURNAL_BUGS: readonly PlantedBug[] = [
  {
    id: 'journal-commit-unsynced',
    file: 'src/log/journal/journal.ts',
    find: 'await file.handle.sync()',
    replace: '',
    what: 'the journal acknowledges entries without a sync',
    breaks: ['D1', 'R2', 'R13'],
    scenarios: ['RP-13'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D1: acknowledges writes of all logs' },
    },
  },
  {
    id: 'journal-frame-reused-during-write',
    file: 'src/log/journal/journal.ts',
    find: 'const appending = file.handle.append([frame])',
    replace: 'const appending = void file.handle.append([frame])',
    what: 'a frame takes new entries while its write is in flight',
    breaks: ['D1'],
    scenarios: ['RP-13'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D1: restores commits of several frames' },
    },
  },
  {
    id: 'journal-commit-ends-after-one-frame',
    file: 'src/log/journal/journal.ts',
    find: 'for (const builder of commit.frames) {',
    replace: 'for (const builder of commit.frames.slice(0, 1)) {',
    what: 'a commit acknowledges entries of frames that it did not write',
    breaks: ['D1'],
    scenarios: ['RP-13'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D1: restores commits of several frames' },
    },
  },
  {
    id: 'journal-name-unsynced',
    file: 'src/log/journal/journal-files.ts',
    find: 'await this.#files.syncDirectory(this.#host.directory)\n    return file',
    replace: 'return file',
    what: 'the name of a new journal file is not synced',
    breaks: ['D1', 'R2', 'R13'],
    scenarios: ['ST-6'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D1: acknowledges writes of all logs' },
    },
  },
  {
    id: 'journal-removed-before-segments-sync',
    file: 'src/log/journal/journal-files.ts',
    find: 'await forEachInParallel([...file.members], sync, SYNCS_MAX)',
    replace: '',
    what: 'a journal file is removed before its logs have synced their segments',
    breaks: ['D1', 'R2'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'removes a file only after its logs have synced',
      },
    },
  },
  {
    id: 'journal-bridges-a-gap',
    file: 'src/log/journal/journal-member.ts',
    find: 'if (syncedEndOffset < this.#runStartOffset) return syncedEndOffset',
    replace: '',
    what: 'a journaled write is acknowledged while the large write before it is not synced',
    breaks: ['D1', 'R2'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'D1: a small write waits for the sync of a large write',
      },
    },
  },
  {
    id: 'roll-before-journaled-writes-sync',
    file: 'src/log/write/log-writer.ts',
    find: 'this.#queue.peek()!.segment !== this.#active && this.#hasJournaledWrites(Infinity)',
    replace: 'false',
    what: 'a segment is written while its predecessor still depends on the journal',
    breaks: ['D1'],
    scenarios: [],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D1: is never needed for a closed segment' },
    },
  },
  {
    id: 'truncation-keeps-journal-entries',
    file: 'src/log/log-truncation.ts',
    find: 'await this.#core.writer.leaveJournal()\n    if (',
    replace: 'if (',
    what: 'a replay restores truncated records',
    breaks: ['D2'],
    scenarios: ['RP-18'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D2: does not restore truncated records' },
    },
  },
  {
    id: 'reset-keeps-journal-entries',
    file: 'src/log/log-truncation.ts',
    find: 'await this.#core.writer.leaveJournal()\n    this.#core.segments',
    replace: 'this.#core.segments',
    what: 'a replay restores records to a log that was reset',
    breaks: ['D2'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'D2: does not restore records to a log that was reset',
      },
    },
  },
  {
    id: 'deletion-keeps-journal-entries',
    file: 'src/log/write/log-writer.ts',
    find: 'await this.leaveJournal().catch(() => undefined)',
    replace: '',
    what: 'a replay gives a recreated log the records of the deleted one',
    breaks: ['D2'],
    scenarios: ['RP-21'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'does not give a recreated log the records' },
    },
  },
  {
    id: 'revocation-before-segment-sync',
    file: 'src/log/write/log-writer.ts',
    find: 'if (!this.#journal.isStopped) await this.#syncForJournal(Infinity)',
    replace: '',
    what: 'entries are revoked before the segment holds the records that a truncation keeps',
    breaks: ['D1'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'D1: a truncation syncs the records that it keeps',
      },
    },
  },
  {
    id: 'revocation-ignored',
    file: 'src/log/journal/journal-reader.ts',
    find: 'logs.delete(log)',
    replace: '',
    what: 'a replay ignores revocations',
    breaks: ['D2'],
    scenarios: [],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D2: does not restore truncated records' },
    },
  },
  {
    id: 'dropped-entries-acknowledged',
    file: 'src/log/journal/journal.ts',
    find: 'member.dropped(size)',
    replace: 'member.committed(member.endOffset, size)',
    what: 'entries that found no space in the journal count as committed',
    breaks: ['D1'],
    scenarios: ['ST-8'],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'D1 ST-8: acknowledges nothing that found no space',
      },
    },
  },
  {
    id: 'failed-journal-sync-retried',
    file: 'src/log/journal/journal.ts',
    find: 'await file.handle.sync()',
    replace: 'await file.handle.sync().catch(() => file.handle.sync())',
    what: 'a failed sync of the journal is retried',
    breaks: ['D4'],
    scenarios: ['ST-7'],
    catcher: {
      test: { file: 'test/log/journal/journal.test.ts', name: 'D4 ST-7: a failed sync of the journal' },
    },
  },
  {
    id: 'journal-of-unreadable-log-discarded',
    file: 'src/log/manager/log-loader.ts',
    find: 'await saveWrites(files, dataDirectory.path, log, writes)',
    replace: 'void writes',
    what: 'startup discards the entries of a log that it cannot read',
    breaks: ['D1'],
    scenarios: ['ST-10'],
    catcher: {
      test: {
        file: 'test/log/journal/journal.test.ts',
        name: 'D1: keeps the entries of a log that cannot be read',
      },
    },
  },
  {
    id: 'journal-checksum-ignored',
    file: 'src/log/journal/journal-format.ts',
    find: '!isWhole || uint32At(frame, 0) !== crc32c(frame, SIZE_POSITION) >>> 0',
    replace: '!isWhole',
    what: 'a replay trusts a torn frame',
    breaks: ['D2'],
    scenarios: ['ST-1'],
    catcher: {
      test: { file: 'test/log/journal/journal-format.test.ts', name: 'D2: a frame with any changed byte' },
    },
  },
]
