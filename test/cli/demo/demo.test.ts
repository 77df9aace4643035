/** What the demo would say if the cluster broke its promise, and what it draws while it does not. */
import { Writable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { DemoScreen } from '../../../cli/demo/demo-screen.ts'
import { describeVerdict, isKept, judge } from '../../../cli/demo/demo-verdict.ts'
import { Terminal } from '../../../cli/terminal/terminal.ts'

describe('the verdict', () => {
  const sent = [0, 1, 2, 3, 4]

  it('is that nothing was lost only where each record is in the log and at the tail, once and in order', () => {
    const verdict = judge({ acknowledged: sent, tailed: sent, log: sent })

    expect(verdict).toEqual({ acknowledged: 5, tailed: 5, read: 5, lost: 0, duplicated: 0, reordered: 0 })
    expect(describeVerdict(verdict)).toMatch(/^Nothing was lost: 5 records/)
    expect(isKept(judge({ acknowledged: [], tailed: [], log: [] }))).toBe(false)
  })

  it.each([
    { what: 'a record that is not in the log', log: [0, 1, 3, 4], counts: { lost: 1 } },
    { what: 'a record that the tail was not given', tailed: [0, 1, 2, 4], counts: { lost: 1 } },
    { what: 'a record that is twice in the log', log: [0, 1, 2, 2, 3, 4], counts: { duplicated: 1 } },
    { what: 'a record that the tail was given twice', tailed: [0, 1, 2, 3, 4, 4], counts: { duplicated: 1 } },
    { what: 'a record after a later one', log: [0, 2, 1, 3, 4], counts: { reordered: 1 } },
    { what: 'a tail out of order', tailed: [0, 1, 2, 4, 3], counts: { reordered: 1 } },
  ])('tells of $what', ({ log = sent, tailed = sent, counts }) => {
    const verdict = judge({ acknowledged: sent, tailed, log })

    expect(verdict).toMatchObject({ lost: 0, duplicated: 0, reordered: 0, ...counts })
    expect(isKept(verdict)).toBe(false)
    expect(describeVerdict(verdict)).toContain(`1 ${Object.keys(counts)[0]!}`)
  })

  it('does not ask for records that were never acknowledged', () => {
    expect(isKept(judge({ acknowledged: [0, 2], tailed: [0, 1, 2], log: [0, 1, 2] }))).toBe(true)
  })
})

describe('the picture on a terminal', () => {
  it('shows who leads, who is dead and what has come, and is drawn over itself', () => {
    const chunks: string[] = []
    const stream = new Writable({
      write(chunk: Buffer, _encoding, done) {
        chunks.push(chunk.toString())
        done()
      },
    })
    const out = new Terminal(Object.assign(stream, { isTTY: true, columns: 60 }), { NO_COLOR: '1' })
    const load = { acknowledgedCount: 0, tailedCount: 0, longestGapMs: 40 }
    const screen = new DemoScreen(out)
    const brokers = [1, 2, 3].map((id) => ({ id, port: 4000 + id, pid: id === 1 ? null : 70 + id }))
    screen.update({ brokers, leader: 2, isr: [2, 3] })
    screen.watch(load)
    screen.note('kill -9 broker 1, the leader')
    const firstLines = chunks.at(-1)!.split('\n').length - 1

    Object.assign(load, { acknowledgedCount: 250, tailedCount: 125 })
    screen.tick()
    screen.stop()

    const last = chunks.at(-1)!
    expect(last.startsWith(`\u001b[${firstLines}A\r\u001b[J`)).toBe(true)
    expect(last).toContain('broker 1  killed     out of sync   localhost:4001\n')
    expect(last).toContain('broker 2  leader     in sync       localhost:4002  process 72\n')
    expect(last).toContain('broker 3  follower   in sync       localhost:4003  process 73\n')
    expect(last).toMatch(/acks {2}█ {2}250\n {2}tail {2}▅ {2}125\n/)
    expect(last).toMatch(/ \d\.\d s {2}kill -9 broker 1, the leader\n$/)
  })
})
