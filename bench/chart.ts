/** Selects the chart of a report. `core/svg-charts.ts` draws it. */
import { cpuBars } from './compare/sustained-table.ts'
import { drawBars } from './core/svg-charts.ts'
import type { Report } from './report.ts'

export interface Chart {
  /** For the file's name. */
  readonly name: string
  readonly svg: string
}

/** Draws the CPU time per record of the sustained comparison. Other reports have no chart. */
export function drawPictures({ cases, environment, isToy }: Report): Chart[] {
  const costs = cpuBars(cases)
  if (costs.length === 0) return []
  const { processor, cores, volume, node, packageVersion, commit } = environment
  const foot = `${processor}, ${cores} cores, ${volume}, Node ${node}, Millrace ${packageVersion} (${commit ?? 'no commit'})${isToy ? ', toy sizes' : ''}`
  return [{ name: 'cpu', svg: drawBars('CPU time of three brokers, µs per record', costs, foot) }]
}
