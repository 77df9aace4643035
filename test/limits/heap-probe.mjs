// Preloaded into a broker that runs with --expose-gc. On SIGUSR2 it writes the size of its live heap to the file HEAP_FILE.
import { renameSync, writeFileSync } from 'node:fs'
import process from 'node:process'

process.on('SIGUSR2', () => {
  for (let round = 0; round < 3; round++) globalThis.gc()
  writeFileSync(`${process.env.HEAP_FILE}.new`, String(process.memoryUsage().heapUsed))
  renameSync(`${process.env.HEAP_FILE}.new`, process.env.HEAP_FILE)
})
