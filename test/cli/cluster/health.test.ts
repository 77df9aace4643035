/** What `cluster health` finds, and what it says to do. */
import { describe, expect, it } from 'vitest'
import { assessHealth, type HealthFacts } from '../../../src/health/assess-health.ts'
import { describeLoss } from '../../../cli/topic/topic-elect.ts'

const partition = {
  partition: 0,
  leader: 1 as number | null,
  leaderEpoch: 0,
  replicas: [1, 2, 3],
  isr: [1, 2, 3],
  eligibleLeaderReplicas: [] as number[],
  lastKnownEligibleLeaders: [] as number[],
  offlineReplicas: [] as number[],
}

const voter = (nodeId: number, lastFetchTimestamp: number | null) => ({
  ...{ nodeId, directoryId: null, logEndOffset: 10, lastFetchTimestamp },
  lastCaughtUpTimestamp: lastFetchTimestamp,
})

function facts(
  change: Partial<typeof partition> = {},
  { down = [] as number[], ...rest }: { down?: number[] } & Partial<HealthFacts> = {},
): HealthFacts {
  const broker = (id: number) => ({ id, host: 'h', port: id, rack: null, isFenced: down.includes(id) })
  return {
    cluster: { clusterId: 'c', controllerId: 1, brokers: [1, 2, 3].map(broker) },
    topics: [{ name: 't', topicId: null, isInternal: false, partitions: [{ ...partition, ...change }] }],
    minInsyncReplicas: new Map([['t', 2]]),
    quorum: {
      ...{ leaderId: 1, leaderEpoch: 1, highWatermark: 10, observers: [] },
      voters: [1, 2, 3].map((id) => voter(id, 50_000)),
    },
    reassignments: [],
    logDirs: [],
    ...rest,
  }
}

const found = (given: HealthFacts) => {
  const { status, findings } = assessHealth(given)
  return [status, ...findings.map(({ name }) => name)]
}

describe('assessHealth()', () => {
  it('advises a decommission only if other brokers can take the replicas', () => {
    const adviceFor = (replicas) =>
      assessHealth(facts({ replicas, isr: [1], offlineReplicas: [3] }, { down: [3] })).findings.find(
        ({ name }) => name === 'broker-down',
      ).advice
    expect(adviceFor([1, 3])).toContain('lost, `millrace broker decommission 3`')
    expect(adviceFor([1, 2, 3])).toContain('lost, start a replacement with the same node.id and address')
  })

  it('does not advise growing a partition with an unaccepted loss', () => {
    const adviceFor = (change) =>
      assessHealth(facts({ replicas: [1], isr: [1], ...change }))
        .notes.map(({ advice }) => advice)
        .join()
    expect(adviceFor({})).toContain('cluster grow')
    expect(adviceFor({ hasUnacceptedLoss: true })).toBe('')
  })

  it('advises growing other partitions only after an unaccepted loss is cleared', () => {
    const given = facts({ replicas: [1], isr: [1] })
    const { partitions } = given.topics[0]
    partitions.push({ ...partitions[0], partition: 9, hasUnacceptedLoss: true })
    expect(JSON.stringify(assessHealth(given).notes)).toContain('grow`, but first mount the missing volume')
  })

  it('finds nothing where everything is in sync', () => {
    expect(found(facts())).toEqual(['healthy'])
  })

  it('calls a broker that is down, and the replicas it lacks, degraded, and says to start it', () => {
    const health = assessHealth(facts({ isr: [1, 2], offlineReplicas: [3] }, { down: [3] }))
    expect(health.status).toBe('degraded')
    expect(health.findings.map(({ name }) => name)).toEqual(['under-replicated', 'broker-down'])
    expect(health.findings[0]).toMatchObject({
      message: 't-0 lacks in-sync replicas on broker 3',
      advice: expect.stringContaining('Start broker 3') as string,
      partitions: ['t-0'],
    })
    expect(health.findings[1]!.advice).toContain('millrace broker decommission 3')
  })

  it('tells a replica that lags from one that is down', () => {
    const [finding] = assessHealth(facts({ isr: [1, 2] })).findings
    expect(finding!.advice).toContain('Wait for broker 3 to catch up')
  })

  it('calls partitions below min.insync.replicas unavailable', () => {
    expect(found(facts({ isr: [1], offlineReplicas: [2, 3] }))).toEqual(['unavailable', 'below-min-isr'])
  })

  it('warns of low disk space, and calls a disk full that has reached its reserve', () => {
    const dir = { brokerId: 2, path: '/d', usableBytes: 9e9 }
    expect(found(facts({}, { logDirs: [{ ...dir, spaceState: 'low' }] }))).toEqual(['degraded', 'disk-low'])
    expect(found(facts({}, { logDirs: [{ ...dir, spaceState: 'full' }] }))).toEqual(['degraded', 'disk-full'])
  })

  it('reports set-aside records only if no replica has them', () => {
    const file = {
      topic: 't',
      partition: 0,
      startOffset: 5,
      endOffset: 9,
      bytes: 1,
      path: '/d/f',
      cause: 'truncated',
      isRestored: false,
    }
    const partitions = [{ topic: 't', partition: 0, sizeBytes: 1, offsetLag: 0, isFuture: false }]
    const given = (change: object, state: Partial<typeof partition> = {}) =>
      facts(state, {
        logDirs: [
          { brokerId: 3, path: '/d', usableBytes: 9e9, partitions, setAside: [{ ...file, ...change }] },
        ],
      })
    expect(assessHealth(given({})).findings).toMatchObject([
      {
        name: 'set-aside-records',
        message: expect.stringContaining('t-0 from offset 5'),
        partitions: ['t-0'],
      },
    ])
    expect(found(given({ isRestored: true }))).toEqual(['healthy'])
    expect(found(given({ cause: 'torn' }))).toEqual(['healthy'])
    expect(found(given({}, { isr: [1, 2] }))).toEqual(['degraded', 'under-replicated'])
    const journal = { topic: null, partition: null, cause: 'corrupt' }
    expect(found(given(journal))).toEqual(['healthy'])
    expect(found(given(journal, { replicas: [3], isr: [3] }))).toEqual(['degraded', 'set-aside-records'])
  })

  it('tells a full disk, which keeps a partition from being written where nobody in sync has room', () => {
    const dir = (brokerId: number, usableBytes: number) => ({ brokerId, path: `/d${brokerId}`, usableBytes })
    const one = { logDirs: [dir(1, 9e9), dir(2, 0)] }
    expect(found(facts({}, one))).toEqual(['degraded', 'disk-full'])
    expect(assessHealth(facts({}, one)).findings[0]!.message).toBe('No disk space is left in /d2 of broker 2')
    const [finding] = assessHealth(facts({ replicas: [2], isr: [2] }, one)).findings
    expect(finding).toMatchObject({ status: 'unavailable', partitions: ['t-0'] })
    expect(finding!.message).toBe('No disk space is left in /d2 of broker 2: t-0 accepts no records')
  })

  it('wants no more in-sync replicas than a partition has, as its leader does', () => {
    expect(found(facts({ replicas: [1], isr: [1] }))).toEqual(['healthy'])
  })

  it('says to wait where only a move stands between a partition and min.insync.replicas', () => {
    const reassignments = [{ topic: 't', partition: 0, replicas: [1, 2], adding: [2], removing: [] }]

    const { status, findings } = assessHealth(facts({ replicas: [1, 2], isr: [1] }, { reassignments }))

    expect([status, findings.map(({ name }) => name)]).toEqual(['unavailable', ['below-min-isr']])
    expect(findings[0]!.advice).toContain('Wait for broker 2 to catch up')
  })

  it('names those who can lead a partition without a leader, and the last resort', () => {
    const eligible = assessHealth(facts({ leader: null, isr: [], eligibleLeaderReplicas: [2, 3] }))
    expect(eligible.status).toBe('unavailable')
    expect(eligible.findings[0]!.advice).toMatch(
      /^Start brokers 2 or 3 to restore all committed records; as the last resort/,
    )
    const [lost] = assessHealth(facts({ leader: null, isr: [] })).findings
    expect(lost!.advice).toContain('millrace topic elect t --unclean')
  })

  it.each([
    { leader: null, isr: [3] },
    { leader: null, isr: [], lastKnownEligibleLeaders: [3], offlineReplicas: [3] },
    { isr: [1, 2], offlineReplicas: [3] },
  ])('does not say to start a broker that responds: %j', (partition) => {
    const logDirs = [{ brokerId: 3, path: '/d', usableBytes: 0 }]

    const advice = assessHealth(facts(partition, { logDirs }))
      .findings.map((each) => each.advice)
      .join()

    expect(advice).toContain('Fix what /readyz reports on broker 3')
    expect(advice).not.toContain('Start')
  })

  it('tells the stopped from the running among those who can lead', () => {
    const logDirs = [{ brokerId: 3, path: '/d', usableBytes: 9e9 }]
    const given = facts({ leader: null, isr: [], eligibleLeaderReplicas: [2, 3] }, { logDirs })

    expect(assessHealth(given).findings[0]!.advice).toMatch(
      /^Start broker 2 or fix what .* broker 3 to restore/,
    )
  })

  it('does not take replicas for missing that a move is still making', () => {
    const reassignments = [{ topic: 't', partition: 0, replicas: [1, 2, 3, 4], adding: [4], removing: [3] }]
    expect(found(facts({ replicas: [1, 2, 3, 4] }, { reassignments }))).toEqual(['healthy'])
  })

  it('sees voters that are silent, by the clock of their leader, and a quorum without a leader', () => {
    const quorum = { ...facts().quorum!, voters: [voter(1, 50_000), voter(2, 49_000), voter(3, 40_000)] }
    const health = assessHealth(facts({}, { quorum }))
    expect(health.findings).toMatchObject([
      {
        name: 'voter-silent',
        status: 'degraded',
        message: expect.stringContaining('2 of 3 voters') as string,
      },
    ])
    expect(found(facts({}, { quorum: null }))).toEqual(['unavailable', 'no-controller'])
  })

  it('knows a voter that runs with a new disk at once, and says how it gets its vote back', () => {
    const voters = [voter(1, 50_000), voter(2, 49_900), voter(3, 48_000)]
    const quorum = { ...facts().quorum!, voters, observers: [voter(3, 49_900), voter(2, 20_000)] }

    const { findings } = assessHealth(facts({}, { quorum }))

    expect(findings.map(({ name }) => name)).toEqual(['voter-silent'])
    expect(findings[0]!.message).toContain('2 of 3 voters')
    expect(findings[0]!.advice).toBe(
      'Broker 3 runs with a new data directory. The controller renews its vote if its address is unchanged. Otherwise remove the old voter with `millrace cluster quorum remove 3`, then `millrace cluster quorum add 3`',
    )
  })
})

describe('describeLoss()', () => {
  it('says who would lead, and how to lose nothing', () => {
    const target = { ...partition, topic: 't', leader: null, isr: [2], offlineReplicas: [2, 3] }
    expect(describeLoss(target)).toBe(
      't-0: broker 1 would lead; every acknowledged record that it lacks is lost permanently (start broker 2 instead, and nothing is lost)',
    )
    expect(describeLoss({ ...target, offlineReplicas: [1, 2, 3] })).toContain('cannot elect a leader')
  })
})

describe('what one failure would take down', () => {
  const notesOf = (given: HealthFacts) => {
    const { status, notes } = assessHealth(given)
    return [status, ...notes.map(({ message }) => message)]
  }

  it('is a note, and leaves the cluster healthy', () => {
    expect(notesOf(facts())).toEqual(['healthy'])
    expect(notesOf(facts({ replicas: [1], isr: [1] }))).toEqual([
      'healthy',
      expect.stringMatching(/^t-0 has fewer replicas than min.insync/),
      expect.stringMatching(/^t-0 has one replica/),
    ])
    expect(notesOf(facts({ replicas: [1, 2], isr: [1, 2] }))).toEqual([
      'healthy',
      expect.stringMatching(/no more replicas than min.insync/),
    ])
    const quorum = { ...facts().quorum!, voters: [voter(1, 50_000)] }
    expect(notesOf(facts({}, { quorum }))).toEqual(['healthy', expect.stringMatching(/one voter/)])
  })

  it.each([1, 3])('includes a partition that misses a rack, with min.insync.replicas=%i', (minIsr) => {
    const notesWith = (racks, down = []) => {
      const brokers = [...racks].map((rack, at) => ({
        id: at + 1,
        host: `h${at}`,
        port: 1,
        rack,
        isFenced: down.includes(at + 1),
      }))
      const { status, notes } = assessHealth(
        facts({}, { cluster: { ...facts().cluster, brokers }, minInsyncReplicas: new Map([['t', minIsr]]) }),
      )
      if (down.length === 0) expect(status).toBe('healthy')
      return notes.filter(({ message }) => message.includes('although another has none'))
    }

    expect(notesWith('aabc')).toMatchObject([{ partitions: ['t-0'] }])
    expect(notesWith('aabb')).toEqual([])
    expect(notesWith('abca')).toEqual([])
    expect(notesWith('aabc', [4])).toEqual([])
  })

  it('includes a rack that holds too many replicas or voters', () => {
    const { cluster } = facts()
    const brokers = cluster.brokers.map((broker) => ({ ...broker, rack: broker.id === 3 ? 'b' : 'a' }))
    expect(notesOf(facts({}, { cluster: { ...cluster, brokers } }))).toEqual([
      'healthy',
      expect.stringMatching(/too many replicas in one rack/),
      expect.stringMatching(/too many voters in one rack/),
    ])
  })
})

it('draws no note from a minimum ISR that it does not know', () => {
  expect(assessHealth(facts({}, { minInsyncReplicas: new Map() })).notes).toEqual([])
})
