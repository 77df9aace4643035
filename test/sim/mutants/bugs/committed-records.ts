/** Mutants of the guards that keep committed records and replace unreachable leaders. */
import type { PlantedBug } from '../planted-bug.ts'

export const COMMITTED_RECORD_BUGS: readonly PlantedBug[] = [
  {
    id: 'clean-stop-is-trusted',
    file: 'src/controller/elections.ts',
    find: 'candidatesOf(partition).length === 1',
    replace: 'true',
    what: 'A replica that was stopped cleanly leads without a comparison.',
    breaks: ['R20'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'log leads only when a second witness confirms it',
      },
    },
  },
  {
    id: 'follower-drops-committed-records',
    file: 'src/replication/follower-state.ts',
    find: 'if (!dropsCommitted) return true',
    replace: 'if (offset >= 0) return true',
    what: 'A follower truncates below its high watermark when the leader says so.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: followers keep what a lone candidate has lost',
      },
    },
  },
  {
    id: 'dispute-is-ignored',
    file: 'src/controller/disputes.ts',
    find: 'if (!reopensComparison(image, partition, brokerId)) continue',
    replace: 'if (brokerId >= 0) continue',
    what: 'A leader that lacks committed records keeps committing.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: followers keep what a lone candidate has lost',
      },
    },
  },
  {
    id: 'diverged-commits-are-overruled',
    file: 'src/controller/log-comparison.ts',
    find: 'if (all.some((report) => lacksCommitted(winner, report))) return null',
    replace: '',
    what: 'A disputed lone candidate is elected again.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: a disputed lone candidate leads only',
      },
    },
  },
  {
    id: 'accepted-loss-is-not-recorded',
    file: 'src/controller/partition-change.ts',
    find: '...(mayLoseRecords ? { lossEpoch: before.leaderEpoch + 1 } : {}),',
    replace: '',
    what: 'Followers dispute the winner of an unclean election.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: a follower drops committed records after an unclean election',
      },
    },
  },
  {
    id: 'snapshot-forgets-accepted-loss',
    file: 'src/metadata/snapshot.ts',
    find: 'lossEpoch: partition.lossEpoch ?? -1,',
    replace: 'lossEpoch: -1,',
    what: 'A metadata snapshot omits the accepted loss.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: a follower drops committed records after an unclean election',
      },
    },
  },
  {
    id: 'comparison-accepts-loss',
    file: 'src/controller/partition-change.ts',
    find: '(elected.verdict?.mayLoseRecords ?? true)',
    replace: 'true',
    what: 'Every comparison of logs lets followers drop committed records.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: records the loss of a memory topic',
      },
    },
  },
  {
    id: 'follower-is-never-overruled',
    file: 'src/replication/partition.ts',
    find: 'const isOverruled = this.#isr.length >= 2',
    replace: 'const isOverruled = this.#isr.length >= 9',
    what: 'A follower with a wrong high watermark never rejoins.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'R22: sets aside the tail of a follower whose high watermark is wrong',
      },
    },
  },
  {
    id: 'comparison-ignores-committed-records',
    file: 'src/controller/log-comparison.ts',
    find: 'const reporter = reports.find((report) => lacksCommitted(winner, report))',
    replace: 'const reporter = reports.find(() => false)',
    what: 'An old copy wins by uncommitted records of a later epoch.',
    breaks: ['R22'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/controller/log-comparison.test.ts',
        name: 'R22: two logs that contradict each other elect no leader',
      },
    },
  },
  {
    id: 'unreachable-leader-stays',
    file: 'src/controller/controller.ts',
    find: 'if (this.hasUnreachableBroker) await this.#replaceUnreachableLeaders()',
    replace: 'if (this.hasUnreachableBroker) void 0',
    what: 'A leader that no follower reaches keeps leading.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'replicas takes over, and the old leader returns',
      },
    },
  },
  {
    id: 'unreachable-controller-admits-none',
    file: 'src/controller/controller.ts',
    find: 'if (this.resignsIfUnreachable()) return',
    replace: '',
    what: 'A controller that no fenced or new broker reaches keeps its role.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'a controller resigns again',
      },
    },
  },
  {
    id: 'unreachable-leader-is-elected-again',
    file: 'src/controller/reachable-replicas.ts',
    find: 'if (leader === undefined) return rules',
    replace: 'return rules',
    what: 'An unreachable leader returns before the restarted replicas have reported their logs.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'a restarted replica takes over',
      },
    },
  },
  {
    id: 'one-follower-deposes-leader',
    file: 'src/controller/reachable-replicas.ts',
    find: 'return cutOffCount > 0 && live.length - cutOffCount < countToCommit(partition, rules)',
    replace: 'return cutOffCount > 0',
    what: 'One follower that cannot reach the leader deposes it.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'one follower cannot reach it',
      },
    },
  },
  {
    id: 'successor-need-not-be-reachable',
    file: 'src/controller/reachable-replicas.ts',
    find: 'reaches(follower, id, context)).length >= neededCount',
    replace: 'reaches(follower, id, context)).length >= 1',
    what: 'Leadership circles among replicas that cannot reach each other.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'no replica reaches another',
      },
    },
  },
  {
    id: 'handover-to-unreachable-broker',
    file: 'src/controller/reachable-replicas.ts',
    find: 'rules.mayLead(id) && !isCutOff(partition, id, rules, context)',
    replace: 'rules.mayLead(id)',
    what: 'Leadership alternates between an unreachable broker and one with a full or slow disk.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'does not hand back to the unreachable leader',
      },
    },
  },
  {
    id: 'listing-omits-moving-coordinator',
    file: 'src/client/admin/ask-coordinators.ts',
    find: 'if (lateId === undefined) return { values, failures }',
    replace: 'if (true) return { values, failures }',
    what: 'A backup omits the groups of a partition that is moving between two brokers.',
    breaks: ['CP1'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/services/groups/unreachable-broker.test.ts',
        name: 'every broker responds',
      },
    },
  },
  {
    id: 'listing-omits-unreachable-coordinator',
    file: 'src/client/admin/ask-coordinators.ts',
    find: 'coordinatorIds?.every((id) => responses.has(id)) === true) && findLateCoordinator(views) === undefined',
    replace: 'true)',
    what: 'An unreachable broker is ignored although it is a coordinator.',
    breaks: ['CP1'],
    scenarios: [],
    catcher: {
      test: { file: 'test/client/admin/ask-coordinators.test.ts', name: 'names it as a leader' },
    },
  },
  {
    id: 'unreachable-broker-is-preferred',
    file: 'src/controller/elections.ts',
    find: 'if (isr.some((id) => context.reachOf(id).unreachableIds.includes(preferred))) return null',
    replace: '',
    what: 'Leadership returns to a broker that is still unreachable.',
    breaks: ['R23'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/unreachable-leader.test.ts',
        name: 'replicas takes over, and the old leader returns',
      },
    },
  },
  {
    id: 'cancellation-drops-in-sync-copy',
    file: 'src/controller/reassignments.ts',
    find: '|| losesCopies(partition.isr) || losesCopies(holders)',
    replace: '',
    what: 'A cancellation deletes the second copy of committed records.',
    breaks: ['R24'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'in the ISR',
      },
    },
  },
  {
    id: 'cancellation-drops-eligible-copy',
    file: 'src/controller/reassignments.ts',
    find: '|| losesCopies(holders)',
    replace: '',
    what: 'A cancellation counts only the ISR as copies.',
    breaks: ['R24'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/replication/committed-records.test.ts',
        name: 'in the ELR',
      },
    },
  },
]
