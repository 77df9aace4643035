/** A process that executes one run after the other, as its parent asks for them (pool.ts). */
import type { RunTask } from './run-messages.ts'
import { runHere } from './one-run.ts'

process.on('message', (task: RunTask) => {
  void runHere(task).then((summary) => process.send!(summary))
})
// Ctrl-C reaches every process of a terminal; the parent still has a report to print, and ends us by hanging up.
process.on('SIGINT', () => undefined)
process.on('disconnect', () => process.exit())
