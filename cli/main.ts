#!/usr/bin/env node
/** The `millrace` command. Only the command tree is loaded until the command line is parsed (commands.ts). */
import { processContext } from './context.ts'
import { run } from './program.ts'
import { limitWaits, whenFlushed } from './terminal/stalled-reader.ts'

/** If the process is still alive this many ms after the command has finished, a leaked resource is holding it, and it is forced to exit. */
const END_MS = 5000

process.exitCode = await run(processContext(), process.argv.slice(2))
// Close stdin, so that unread input does not keep the process alive.
process.stdin.destroy()
// Let slow readers take the rest before the timer below starts. Results wait for a stalled reader too, such as a pager, unless the
// command was interrupted.
limitWaits(process.stderr)
const unwritten = [process.stdout, process.stderr].filter(({ writableLength }) => writableLength > 0)
if ((await Promise.all(unwritten.map(whenFlushed))).includes(false)) process.exit()
setTimeout(() => {
  const held = process.getActiveResourcesInfo().join(', ')
  process.stderr.write(
    `note: Forcing the process to exit with open resources (${held}); please report this\n`,
  )
  process.exit()
}, END_MS).unref()
