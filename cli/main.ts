#!/usr/bin/env node
/** The `millrace` command. Only the command tree is loaded until the command line is parsed (commands.ts). */
import { processContext } from './context.ts'
import { run } from './program.ts'

/** If the process is still alive this many ms after the command has finished, a leaked resource is holding it, and it is forced to exit. */
const END_MS = 5000

process.exitCode = await run(processContext(), process.argv.slice(2))
// Close stdin, so that unread input does not keep the process alive.
process.stdin.destroy()
setTimeout(() => {
  const held = process.getActiveResourcesInfo().join(', ')
  process.stderr.write(
    `note: Forcing the process to exit with open resources (${held}); please report this\n`,
  )
  process.exit()
}, END_MS).unref()
