/** Mutants of the elections, deadlines and quorum recovery that deal with bad disks. */
import type { PlantedBug } from '../planted-bug.ts'

export const BAD_DISK_BUGS: readonly PlantedBug[] = [
  {
    id: 'one-report-suffices',
    file: 'src/controller/log-comparison.ts',
    find: 'if (reports.length === electorate.candidates.length) return true',
    replace: 'if (reports.length > 0) return true',
    what: 'The first candidate that reports is elected.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'R20: does not count a replica that missed commits',
      },
    },
  },
  {
    id: 'shortest-log-wins',
    file: 'src/controller/log-comparison.ts',
    find: ': a.endOffset > b.endOffset',
    replace: ': a.endOffset < b.endOffset',
    what: 'The shorter of two logs is elected.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'R20: loses nothing when broker',
      },
    },
  },
  {
    id: 'empty-disk-is-a-candidate',
    file: 'src/controller/partition-change.ts',
    find: 'replicas.includes(id) && id !== lostId',
    replace: 'replicas.includes(id)',
    what: 'A replaced disk reports as a candidate.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'R20: never counts an empty disk',
      },
    },
  },
  {
    id: 'commits-past-last-known',
    file: 'src/replication/leader-state.ts',
    find: 'return this.#hasLastKnown || count <',
    replace: 'return count <',
    what: 'The leader commits without a replica that is still a candidate.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'R20: does not commit without a removed replica',
      },
    },
  },
  {
    id: 'candidates-dropped-in-outage',
    file: 'src/controller/partition-change.ts',
    find: 'isr.every(comparison.isResponsive)',
    replace: 'true',
    what: 'The first broker to return from an outage stops being a candidate.',
    breaks: ['S9'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/controller/log-elections.test.ts',
        name: 'R20: keeps every in-sync replica as a candidate',
      },
    },
  },
  {
    id: 'report-outlives-restart',
    file: 'src/controller/log-reports.ts',
    find: 'brokerEpoch === image.brokers.get(brokerId)?.epoch &&',
    replace: '',
    what: 'A report still counts after its broker has restarted.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: { file: 'test/controller/log-elections.test.ts', name: 'R20: ignores a report of an earlier' },
    },
  },
  {
    id: 'incomplete-log-is-elected',
    file: 'src/controller/log-comparison.ts',
    find: 'reports.every(({ isIncomplete }) => isIncomplete)',
    replace: 'reports.length === 0',
    what: 'A log that has lost synced records leads without a command.',
    breaks: ['R21'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'R21: a corrupt sole replica waits',
      },
    },
  },
  {
    id: 'truncation-deletes-after-recovery',
    file: 'src/replication/follower-state.ts',
    find: 'offset < highWatermark || firstEpoch < recoveryEpoch',
    replace: 'offset < highWatermark',
    what: 'Only the local high watermark decides what is set aside.',
    breaks: ['R21'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/log-comparison.test.ts',
        name: 'sets aside what an unclean election removes',
      },
    },
  },
  {
    id: 'stalled-controller-keeps-leading',
    file: 'src/server/broker-components.ts',
    find: 'disk.onOverdue = () => { quorum.resign()',
    replace: 'disk.onOverdue = () => {',
    what: 'A controller whose disk hangs keeps leading the quorum.',
    breaks: ['D12'],
    scenarios: [],
    catcher: {
      test: { file: 'test/sim/scenarios/log/stalled-disks.test.ts', name: 'D12: the others take over' },
    },
  },
  {
    id: 'slow-follower-rejoins',
    file: 'src/replication/leader-state.ts',
    find: 'this.#hasSlowDisk(brokerId) && !this.#withoutSlowDisks',
    replace: 'false && !this.#withoutSlowDisks',
    what: 'An evicted slow follower rejoins as soon as it has caught up.',
    breaks: ['D12'],
    scenarios: [],
    catcher: {
      test: { file: 'test/sim/scenarios/log/stalled-disks.test.ts', name: 'leaves the ISR within 15 s' },
    },
  },
  {
    id: 'former-voters-not-told',
    file: 'src/raft/raft-core.ts',
    find: 'isBeforeRecovery(message.epoch, state.epoch)',
    replace: 'isBeforeRecovery(0, 0)',
    what: 'Former voters that formed a quorum never learn of the recovery.',
    breaks: ['M13'],
    scenarios: [],
    catcher: { test: { file: 'test/raft/raft-core.test.ts', name: 'M13: a leader from before' } },
  },
  {
    id: 'incomplete-voter-votes',
    file: 'src/raft/raft-quorum.ts',
    find: 'isIncomplete: log.isIncomplete,',
    replace: 'isIncomplete: false,',
    what: 'A voter that lost synced metadata votes at once.',
    breaks: ['M4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/raft/quorum-recovery.test.ts',
        name: 'M4: a voter that lost synced metadata',
      },
    },
  },
  {
    id: 'stale-voter-keeps-leading',
    file: 'src/raft/leader.ts',
    find: 'request.hasLostRecords && this.#state.peers.length === 0',
    replace: 'false',
    what: 'A sole voter ignores that an observer has more metadata.',
    breaks: ['M10'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/raft/quorum-recovery.test.ts',
        name: 'M10: a sole voter on an old copy',
      },
    },
  },
]
