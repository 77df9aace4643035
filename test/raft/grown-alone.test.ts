/**
 * A node that was a cluster of its own: it may grow into one of several, whoever of those leads first, and is never joined with
 * another cluster, whose epochs have the same numbers and other leaders.
 */
import { describe, expect, it } from 'vitest'
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { Simulation } from '../../src/env/sim/simulation.ts'
import type { CommittedBatch, QuorumListener, QuorumSnapshot } from '../../src/raft/metadata-quorum.ts'
import { RaftQuorum } from '../../src/raft/raft-quorum.ts'
import type { RaftQuorumOptions } from '../../src/raft/raft-options.ts'
import { InProcessRaftHub } from './support/in-process-raft-hub.ts'
import { directoryId, SIM_SETTINGS } from './support/raft-cluster.ts'

const ALL = [1, 2, 3]

/** Three machines, of which each may be started with any list of voters. */
class Machines {
  readonly simulation: Simulation
  readonly #hub: InProcessRaftHub

  constructor(seed: string) {
    this.simulation = new Simulation({ seed })
    const after = (delayMs: number, task: () => void) => this.simulation.schedule(delayMs + 1, 'hub', task)
    this.#hub = new InProcessRaftHub({ after })
  }

  async start(nodeId: number, voterIds: readonly number[], options: Partial<RaftQuorumOptions> = {}) {
    const node = this.simulation.node(`n${nodeId}`)
    const env = node.isUp ? node.env : node.restart()
    await env.files.makeDirectory('/data')
    await env.files.syncDirectory('/')
    return RaftQuorum.open(env, {
      ...{ directory: '/data', nodeId, directoryId: directoryId(nodeId), settings: SIM_SETTINGS },
      voters: voterIds.map((id) => ({ id, directoryId: ZERO_UUID })),
      transport: this.#hub.join(nodeId),
      ...options,
    })
  }

  /** Starts a node that is the only voter, has it write, and stops it. */
  async liveAlone(nodeId: number, count: number, options: Partial<RaftQuorumOptions> = {}): Promise<void> {
    const quorum = await this.start(nodeId, [nodeId], options)
    await quorum.subscribe(new Counter())
    await write(quorum, count)
    await quorum.close()
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.simulation.runUntil(work, 5000)
  }

  until(isSo: () => boolean): Promise<void> {
    return this.simulation.runUntil(isSo, 5000)
  }
}

/** Takes snapshots of what it has, which is a number of records. */
class Counter implements QuorumListener {
  failure: Error | null = null
  #end = { endOffset: 0, epoch: 0 }

  onSnapshot({ endOffset, epoch }: QuorumSnapshot): void {
    this.#end = { endOffset, epoch }
  }

  onCommit({ endOffset, epoch }: CommittedBatch): void {
    this.#end = { endOffset, epoch }
  }

  takeSnapshot(): QuorumSnapshot {
    return { ...this.#end, records: [new Uint8Array([1])] }
  }

  onRolledBack(): void {}

  onFailed(error: Error): void {
    this.failure = error
  }
}

async function write(quorum: RaftQuorum, count: number): Promise<void> {
  for (let index = 0; index < count; index++)
    await quorum.append(quorum.leaderEpoch, [new Uint8Array([quorum.nodeId])])
}

const leads = (quorum: RaftQuorum): boolean => quorum.leaderId === quorum.nodeId

describe('A node that was a cluster of its own', () => {
  it('grows into one of three, and does not join that of others', async () => {
    const machines = new Machines('alone')
    await machines.run(machines.liveAlone(1, 9))
    await machines.run(machines.liveAlone(2, 3))

    const quorums = await machines.run(Promise.all(ALL.map((id) => machines.start(id, ALL))))
    const stranger = new Counter()
    await machines.run(quorums[1]!.subscribe(stranger))

    await machines.until(() => stranger.failure !== null)
    expect(stranger.failure).toMatchObject({ code: 'QUORUM_FOREIGN_LOG' })
    await machines.until(() => quorums[2]!.highWatermark >= 10)
    expect(quorums[0]!.role).toBe('leader')
  })

  it('does not join that of others, either, when only snapshots are left of how it began', async () => {
    const machines = new Machines('alone for long')
    await machines.run(machines.liveAlone(1, 60))
    await machines.run(machines.liveAlone(2, 50, { snapshotRecordCount: 10, segmentBytes: 200 }))

    const quorums = await machines.run(Promise.all(ALL.map((id) => machines.start(id, ALL))))
    const stranger = new Counter()
    await machines.run(quorums[1]!.subscribe(stranger))

    await machines.until(() => stranger.failure !== null)
    expect(stranger.failure).toMatchObject({ code: 'QUORUM_FOREIGN_LOG' })
  })

  it('follows whoever leads first of the three, when that has all it had', async () => {
    const machines = new Machines('grown with copies')
    const before = await machines.run(Promise.all(ALL.map((id) => machines.start(id, [1]))))
    await machines.run(write(before[0]!, 5))
    await machines.until(() => new Set(before.map(({ highWatermark }) => highWatermark)).size === 1)
    for (const quorum of before.reverse()) await machines.run(quorum.close())

    const patient = { settings: { ...SIM_SETTINGS, electionTimeoutMs: 4000 } }
    const after = ALL.map((id) => machines.start(id, ALL, id === 1 ? patient : {}))
    const [first, ...others] = await machines.run(Promise.all(after))
    await machines.until(() => others.some(leads))
    await machines.run(write(others.find(leads)!, 5))
    await machines.until(() => first!.highWatermark === others.find(leads)!.highWatermark)
  })

  it('follows one that copied all it had before a power cut took its first record as leader of the three', async () => {
    const machines = new Machines('grown in the dark')
    const { disk } = machines.simulation.node('n1')
    const { latency } = disk
    await machines.run(machines.liveAlone(1, 5))
    const logEndOffset = 6
    const quorums = await machines.run(Promise.all(ALL.map((id) => machines.start(id, ALL))))
    disk.onOperation = (_number, kind, path) => {
      if (kind === 'append' && path.endsWith('.log')) disk.latency = { ...latency, write: [900, 900] }
    }
    await machines.until(() => quorums[1]!.logEndOffset === logEndOffset)
    expect(quorums[0]!.logEndOffset).toBe(logEndOffset + 1)
    machines.simulation.node('n1').powerCut({ data: 'lost', names: 'lost' })
    Object.assign(disk, { latency, onOperation: () => undefined })

    const patient = { settings: { ...SIM_SETTINGS, electionTimeoutMs: 4000 } }
    const first = await machines.run(machines.start(1, ALL, patient))
    expect(first.logEndOffset).toBe(logEndOffset)
    await machines.until(() => quorums.slice(1).some(leads))
    await machines.until(() => first.logEndOffset > logEndOffset)
  })
})
