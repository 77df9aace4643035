/** Mistakes that make load or distance look like a failure. */
import type { PlantedBug } from '../planted-bug.ts'

function mutant(bug: Omit<PlantedBug, 'scenarios' | 'catcher'>, name: string): PlantedBug {
  return {
    ...bug,
    scenarios: [],
    catcher: { test: { file: 'test/sim/scenarios/server/busy-cluster.test.ts', name } },
  }
}

export const LOAD_BUGS: readonly PlantedBug[] = [
  mutant(
    {
      id: 'cut-off-follower-rejoins',
      file: 'src/replication/leader-state.ts',
      find: 'if (this.#isDisconnectedAndLagging(brokerId, nowMs)) return false',
      replace: '',
      what: 'a follower without a connection is put back into the ISR by its last position',
      breaks: ['R28'],
    },
    'R28: a removed follower is not proposed again',
  ),
  mutant(
    {
      id: 'shutdown-ignores-slow-commits',
      file: 'src/broker/cluster/membership.ts',
      find: 'LEAVE_WITHOUT_CONTROLLER_MS + extraMs',
      replace: 'LEAVE_WITHOUT_CONTROLLER_MS',
      what: 'a stopping broker takes a slow controller for none',
      breaks: ['S11'],
    },
    'S11: a controlled shutdown waits',
  ),
  mutant(
    {
      id: 'only-the-last-fetch-counts',
      file: 'src/replication/replica-position.ts',
      find: 'else if (last < 0 || nowMs - marks[last + 1]! >= this.#markIntervalMs) marks.push(leaderEndOffset, nowMs)',
      replace: 'else marks.splice(0, marks.length, leaderEndOffset, nowMs)',
      what: 'a follower must reach the newest log end offset, although several fetches are in flight',
      breaks: ['R27', 'S10'],
    },
    'R27: followers that keep up',
  ),
  mutant(
    {
      id: 'no-hold-for-a-distant-follower',
      file: 'src/replication/join-hold.ts',
      find: 'else if (nowMs >= dueMs) this.brokerId = brokerId',
      replace: '',
      what: 'a distant follower never reaches the high watermark under steady load',
      breaks: ['S11'],
    },
    'S11: a distant follower rejoins',
  ),
  mutant(
    {
      id: 'hold-never-ends',
      file: 'src/replication/leader-state.ts',
      find: 'hold.expire(this.#clock.monotonicMs())',
      replace: '',
      what: 'commits wait forever for a follower outside the ISR',
      breaks: ['S11'],
    },
    'S11: commits continue',
  ),
  mutant(
    {
      id: 'disconnected-follower-keeps-the-lag-time',
      file: 'src/broker/partitions/reachability-probes.ts',
      find: 'this.#options.onInterval?.()',
      replace: '',
      what: 'a follower that is cut off from its leader is noticed only by the rare review of all partitions',
      breaks: ['R28'],
    },
    'R28: writes pause',
  ),
  mutant(
    {
      id: 'slow-follower-counts-as-disconnected',
      file: 'src/replication/leader-state.ts',
      find: 'disconnected.has(id)',
      replace: 'true',
      what: 'a follower on a slow link gets only the session timeout',
      breaks: ['R28'],
    },
    'R28: a connected follower',
  ),
  mutant(
    {
      id: 'bulk-data-in-the-main-lane',
      file: 'src/replication/fetch-lanes.ts',
      find: 'this.#main.handOver(topicIds, bulk)',
      replace: 'void bulk',
      what: 'small writes wait behind the bulk data of another topic',
      breaks: ['S10'],
    },
    'S10: small writes beside bulk data',
  ),
  mutant(
    {
      id: 'topic-stays-in-the-bulk-lane',
      file: 'src/replication/fetch-lanes.ts',
      find: 'if (quietIds.length > 0) bulk.handOver(quietIds, this.#main)',
      replace: 'void quietIds',
      what: 'one large record puts a topic behind bulk data forever',
      breaks: ['S10'],
    },
    'S10: a topic leaves the bulk lane',
  ),
  mutant(
    {
      id: 'bulk-lane-outlives-its-session',
      file: 'src/replication/fetch-lanes.ts',
      find: 'bulk.abandon(this.#main)',
      replace: '',
      what: 'the bulk lane keeps its partitions after a failure, and its session is gone',
      breaks: ['S3'],
    },
    'S3: both lanes continue',
  ),
  mutant(
    {
      id: 'busy-connection-is-idle',
      file: 'src/env/sim/sim-connection.ts',
      find: "this.#shownLifeMs = nowMs\n    this.#sendSign('pong')",
      replace: '',
      what: 'a ping waits behind a long response, and the connection is closed',
      breaks: ['S10'],
    },
    'S10: a connection that needs seconds',
  ),
  mutant(
    {
      id: 'unmeasured-disk-is-fast',
      file: 'src/broker/disk/disk-watchdog.ts',
      find: '?? assumedMs',
      replace: '?? 0 * assumedMs',
      what: 'a broker that has just started makes the disks of the others look slow',
      breaks: ['D12'],
    },
    'D12: a broker that has just started',
  ),
]
