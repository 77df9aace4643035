/** Marks: which lines of logs they count, and when one that is lacking fails a run. */
import { describe, expect, it } from 'vitest'
import { MarkCounts, MARKS, marksOf } from '../generator/marks.ts'
import type { Said } from '../support/sim-cluster.ts'

const said = (level: Said['level'], event: string, fields: Said['fields'] = {}): Said => ({
  atMs: 0,
  node: 'b1',
  level,
  message: 'Any wording',
  fields: { event, ...fields },
})

describe('Marks', () => {
  it('count lines by event code, whatever their wording', () => {
    expect(marksOf(said('warn', 'client.fetch_retry'))).toEqual(['client.fetch_retry'])
    const [one, other] = [1, 2].map((id) =>
      marksOf({ ...said('info', 'peer.connect_failed'), message: `Cannot connect to node ${id}` }),
    )
    expect(one).toEqual(other)
  })

  it('count what is told by debug lines only where it is rare', () => {
    expect(marksOf(said('debug', 'network.connection_closed'))).toEqual([])
    expect(marksOf(said('debug', 'raft.snapshot_written'))).toHaveLength(1)
  })

  it('tell votes that were refused from pre-votes, and cuts of one epoch from those of more', () => {
    expect(marksOf(said('debug', 'raft.vote_rejected', { isPreVote: true }))).toEqual(['pre-vote refused'])
    expect(marksOf(said('debug', 'raft.vote_rejected', { isPreVote: false }))).toEqual(['vote refused'])
    const cut = 'replication.log_truncated'
    expect(marksOf(said('info', cut, { epochs: 1 }))).toEqual([cut])
    expect(marksOf(said('info', cut, { epochs: 2 }))).toContain('cut across two leader epochs or more')
  })

  it('are lacking only in a run that is long enough, and by their number for each seed', () => {
    const counts = new MarkCounts()
    counts.add(new Map(), 9)
    expect(counts.missing()).toEqual([])
    const all = new Map(MARKS.map(({ name, perSeed = 0 }) => [name, 1 + 9 * perSeed]))
    counts.add(all, 1)
    expect(counts.missing()).toEqual(['controller.active'].filter((name) => all.get(name)! < 10))
    counts.add(new Map(), 10)
    expect(counts.missing()).toEqual(['controller.active'])
  })
})
