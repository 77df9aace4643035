/** What a broker process uses, and whether that levels off. Linux only. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../support/cluster-processes.ts'

const MIB = 2 ** 20

/** `slack` is absolute, and covers what the load has in flight. Files grow and shrink in cycles, so their peak counts. */
const MEASURES = {
  heapMiB: { summarize: median, slack: 1 },
  buffersMiB: { summarize: median, slack: 4 },
  residentMiB: { summarize: median, slack: 16 },
  descriptors: { summarize: median, slack: 8 },
  diskMiB: { summarize: (values) => Math.max(...values), slack: 16 },
}
const GROWTH_MAX = 1.05

function median(values) {
  return values.toSorted((a, b) => a - b)[values.length >> 1]
}

function diskBytes(path) {
  try {
    const stats = statSync(path)
    const names = stats.isDirectory() ? readdirSync(path) : []
    return names.reduce((sum, name) => sum + diskBytes(join(path, name)), stats.blocks * 512)
  } catch (error) {
    if (error.code === 'ENOENT') return 0
    throw error
  }
}

/** The broker must have loaded heap-probe.cjs. */
export async function sampleUsage(broker) {
  const from = broker.log.length
  const findLine = () => broker.log.slice(from).find((line) => line.startsWith('memory '))
  process.kill(broker.pid, 'SIGUSR2')
  await until('the broker logs its memory', () => findLine() !== undefined)
  const { heapUsed, external, rss, code } = JSON.parse(findLine().slice('memory '.length))
  const toMiB = (bytes) => Math.round((10 * bytes) / MIB) / 10
  return {
    heapMiB: toMiB(heapUsed),
    /** Part of the heap. It tells a leak from functions that V8 compiles late. */
    codeMiB: toMiB(code),
    buffersMiB: toMiB(external),
    residentMiB: toMiB(rss),
    descriptors: readdirSync(`/proc/${broker.pid}/fd`).length,
    diskMiB: toMiB(diskBytes(broker.directory)),
  }
}

/** Compares the last third of the samples with the middle third. The first third is the warm-up. */
export function compareThirds(samples) {
  const third = Math.floor(samples.length / 3)
  return Object.entries(MEASURES).map(([measure, { summarize, slack }]) => {
    const values = samples.map((sample) => sample[measure])
    const middle = summarize(values.slice(-2 * third, -third))
    const last = summarize(values.slice(-third))
    return { measure, middle, last, isLevel: last <= middle * GROWTH_MAX + slack }
  })
}
