/** Mistakes in stored schedules, and in the removal of a schedule. */
import type { PlantedBug } from '../planted-bug.ts'

const caughtBy = (name: string, directory = 'client') => ({
  scenarios: [],
  catcher: { test: { file: `test/sim/scenarios/${directory}/stored-schedules.test.ts`, name } },
})

export const SCHEDULE_BUGS: readonly PlantedBug[] = [
  {
    id: 'tick-overwrites-change',
    file: 'src/client/schedule/scheduler.ts',
    find: 'compareAndSet([{ key, revision }], ',
    replace: 'compareAndSet([{ key, revision }].slice(1), ',
    what: "a tick's time is stored with the definition that was read before a change",
    breaks: ['J30'],
    ...caughtBy('J30: keeps a change that races'),
  },
  {
    id: 'removed-instance-revived',
    file: 'src/client/schedule/schedule-instance.ts',
    find: 'isStart: true, removal: revision }',
    replace: 'isStart: true, removal: 0 }',
    what: 'a new schedule hides the removal of its namesake',
    breaks: ['J30'],
    ...caughtBy('J30: stays removed'),
  },
  {
    id: 'change-keeps-old-time',
    file: 'src/client/jobs/set-schedule.ts',
    find: 'Math.max(nowMs, old?.isStart === false ? old.timeMs : 0)',
    replace: 'old?.timeMs ?? nowMs',
    what: 'the ticks of a new expression since the last job count as missed',
    breaks: ['J31'],
    ...caughtBy('J31: causes no tick'),
  },
  {
    id: 'equal-definition-written',
    file: 'src/client/jobs/set-schedule.ts',
    find: 'hasDefinition(old, definition, value)',
    replace: 'hasDefinition(old, undefined, value)',
    what: 'an equal definition is stored again',
    breaks: ['J31'],
    ...caughtBy('J31: is not written'),
  },
  {
    id: 'tick-beats-change',
    file: 'src/transfer/state/keys.ts',
    find: 'hasDefinition(copy, original.stored?.definition, original.stored?.value)',
    replace: 'hasDefinition(copy, copy.stored?.definition, copy.stored?.value)',
    what: 'a mirror keeps an old definition, because it has ticked later',
    breaks: ['J31'],
    ...caughtBy('J31: returns as', 'transfer'),
  },
  {
    id: 'ticks-pile-up',
    file: 'src/client/jobs/stored-schedules.ts',
    find: "overlap === 'allow'",
    replace: 'overlap !== undefined',
    what: "a tick's job has no name",
    breaks: ['J32'],
    ...caughtBy('J32: with overlap'),
  },
  {
    id: 'skipped-tick-forgotten',
    file: 'src/client/schedule/scheduler.ts',
    find: 'stored.passedMs <= nowMs ? stored.passedMs : 0',
    replace: 'stored.passedMs <= nowMs ? 0 : 0',
    what: 'a new worker sends a tick that was left out, as if it had been missed',
    breaks: ['J32'],
    ...caughtBy('J32: with overlap'),
  },
]
