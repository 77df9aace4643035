// Preloaded into a broker that runs with --expose-gc. On SIGUSR2 it writes the size of its live heap to the file HEAP_FILE.
// Once the file HEAP_FILE.stall exists, no sync of the disk completes, so that writes stay in flight.
import fs, { existsSync, renameSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import process from 'node:process'

const { fdatasync } = fs
fs.fdatasync = (...args) => void (existsSync(`${process.env.HEAP_FILE}.stall`) || fdatasync(...args))
syncBuiltinESMExports()

process.on('SIGUSR2', () => {
  for (let round = 0; round < 3; round++) globalThis.gc()
  writeFileSync(`${process.env.HEAP_FILE}.new`, String(process.memoryUsage().heapUsed))
  renameSync(`${process.env.HEAP_FILE}.new`, process.env.HEAP_FILE)
})
