/** Cron expressions that BullMQ accepts. The meanings are those of `cron-parser` 5. */
import { expect, it } from 'vitest'
import { CronTicks } from '../../src/client/schedule/cron-ticks.ts'

function ticksOf(cron) {
  const ticks = new CronTicks(cron, 'Europe/Berlin')
  let timeMs = Date.UTC(2027, 2, 27, 10, 7, 3)
  return Array.from({ length: 30 }, () => (timeMs = ticks.after(timeMs)))
}

it.each([
  ['0/15 * * * *', '0,15,30,45 * * * *'],
  ['7,50/5 0/1 * * *', '7,50,55 * * * *'],
  ['10/20 * * * * ?', '10,30,50 * * * * *'],
  ['0 2/12 1/10 FEB/6 *', '0 2,14 1,11,21,31 2,8 *'],
  ['0 0 * * MON/2', '0 0 * * 1,3,5,0'],
  ['0 0 * * SUN/3', '0 0 * * 0,3,6'],
  ['*/90 */48 * * *', '0 0 * * *'],
  ['@weekdays', '0 0 * * MON-FRI'],
  ['@weekends', '0 0 * * SAT,SUN'],
  ['@minutely', '* * * * *'],
  ['@secondly', '* * * * * *'],
])('%s means %s', (cron, same) => expect(ticksOf(cron)).toEqual(ticksOf(same)))

it.each(['60/5 * * * *', '0/0 * * * *', '/5 * * * *', '0-99/90 * * * *', '0 0 0/5 * *', '0/5 * * *'])(
  'rejects %s',
  (cron) => expect(() => ticksOf(cron)).toThrow(`Cannot use cron`),
)
