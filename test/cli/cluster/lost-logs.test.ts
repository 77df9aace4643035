/** The command that health advises for lost logs works as printed. */
import { expect, it } from 'vitest'
import { findLostLogs } from '../../../src/health/loss-findings.ts'

const adviceFor = (names) =>
  findLostLogs(names.map((name) => ({ name, partitions: [{ partition: 0, hasUnacceptedLoss: true }] })))[0]
    .advice

it('names every topic, or says how many remain', () => {
  expect(adviceFor(['a', 'b', 'c', 'd', 'e'])).toMatch(/elect a b c d e --unclean`$/)
  expect(adviceFor(Array.from({ length: 103 }, (_, index) => `t${index}`))).toMatch(/t99 --unclean`.* 3 more/)
})

it('does not let a topic name pass for an option', () => {
  expect(adviceFor(['a', '-y'])).toContain('elect --unclean -- a -y`')
})
