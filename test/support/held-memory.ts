/**
 * How much memory this process holds: what is left after a full collection, on the heap and beside it. The size of the
 * process says nothing of that in a test: V8 keeps what it once had for the next time, more of it on a machine with more.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

/**
 * V8 optimizes hot functions on another thread. Until the result is installed, that job holds the function, its closure and the
 * objects that it has seen. Which functions are hot depends on the tests that ran before, and the job's duration on the machine's load.
 */
setFlagsFromString('--allow-natives-syntax')
const finishOptimizations = runInNewContext('(function () { %FinalizeOptimization() })') as () => void

/** Frees everything that the program cannot reach. A `WeakRef` that was made or read in this turn of the event loop keeps its target. */
export function collectGarbage(): void {
  finishOptimizations()
  // V8 frees dead buffers in the background, and counts them until the next collection has waited for that.
  collect()
  collect()
}

/** Bytes; buffers are counted whole from when they are allocated, touched or not. Takes some tens of ms. */
export function heldBytes(): number {
  collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
