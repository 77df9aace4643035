/** One run, with what happens in it. */
import { writeFileSync } from 'node:fs'
import { counted } from '../../../cli/terminal/format.ts'
import { humanCount } from '../../../src/base/human-count.ts'
import { Prng } from '../../../src/env/sim/prng.ts'
import { drawCalmSchedule } from '../generator/calm-run.ts'
import { FAULTS } from '../generator/faults.ts'
import { drawFaultSchedule } from '../generator/fault-schedule.ts'
import { commandFor } from './command.ts'
import { runHere } from './one-run.ts'
import type { ReplayOrder } from './options.ts'
import { describeFaultSchedule } from './fault-schedule-text.ts'
import { wrapText } from './wrap.ts'

/** @returns Whether it went well. */
export async function replay(order: ReplayOrder, print: (line: string) => void): Promise<boolean> {
  const { task, isVerbose, tracePath } = order
  print(commandFor(task))
  const faultSchedule = task.isCalm
    ? drawCalmSchedule(task.seed)
    : drawFaultSchedule(new Prng(`swarm ${task.seed}`, 'weather'), {
        faults: Object.keys(FAULTS),
        ...(task.groupChance === undefined ? {} : { groupChance: task.groupChance }),
      })
  print(describeFaultSchedule(faultSchedule))
  print('')
  print('   time s  who       what')
  const summary = await runHere(task, {
    timeline: { print, isVerbose },
    ...(tracePath === null ? {} : { onTrace: (lines) => writeFileSync(tracePath, `${lines.join('\n')}\n`) }),
  })
  const { failure, phase, events, virtualMs, cpuMs, ackedCount, hash, story } = summary
  print('')
  const printWrapped = (text: string): void => {
    for (const line of text.split('\n')) for (const part of wrapText(line, 4)) print(part)
  }
  if (story !== null) printWrapped(story.state)
  printWrapped(
    `${(virtualMs / 1000).toFixed(1)} s simulated in ${(cpuMs / 1000).toFixed(1)} s of a core; ${humanCount(events)} events with hash ${hash}; ${counted(ackedCount, 'record')} acknowledged`,
  )
  if (tracePath !== null) print(`Every event: ${tracePath}`)
  const verdict = failure === null ? 'The run passed' : `FAILED in phase ${phase}: ${failure}`
  printWrapped(verdict)
  return failure === null
}
