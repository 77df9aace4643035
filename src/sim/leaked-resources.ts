/**
 * The resources that a simulated machine still has open. A real process exits when nothing keeps it alive, so any resource that
 * remains after a clean shutdown is a leak (docs/development/faults.md S1).
 */
import type { SimNode } from '../env/sim/sim-node.ts'

export interface LeakedResources {
  readonly name: string
  readonly openFiles: readonly string[]
  readonly connections: readonly string[]
  /** The labels of the machine's pending events. */
  readonly timers: readonly string[]
}

export function leakedResourcesOf({ name, generation, openFiles, simulation }: SimNode): LeakedResources {
  const ends = simulation.network.openEnds()
  const timers: string[] = []
  for (const { label, timeMs } of simulation.pending())
    if (label.startsWith(`${name}#${generation} `))
      timers.push(`${label} in ${(timeMs - simulation.nowMs).toFixed(0)} ms`)
  return {
    name,
    openFiles,
    connections: ends.filter((end) => end.startsWith(`${name}>`) || end.startsWith(`listens at ${name}:`)),
    timers,
  }
}

export function isNothingLeft({ openFiles, connections, timers }: LeakedResources): boolean {
  return openFiles.length + connections.length + timers.length === 0
}
