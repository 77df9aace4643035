/**
 * The demo's output. On a terminal, it redraws a status display in place, with a list of events below. Otherwise it prints one
 * line per event, and the counts at intervals.
 *
 *   broker 1  leader     in sync      localhost:40001  process 4711
 *   broker 2  follower   in sync      …
 *   broker 3  killed     out of sync  …
 *
 *   acks      ▇▇▇▇▇▇▇▇▁▁▁▁▁▁█▇▇▇▇▇▇▇  1,234
 *   tail      ▇▇▇▇▇▇▇▇▁▁▁▁▁▁█▇▇▇▇▇▇▇  1,230
 */
import { RATE } from './demo-load.ts'
import type { DemoBroker } from './demo-cluster.ts'
import { humanDuration } from '../terminal/format.ts'
import { humanCount } from '../../src/base/human-count.ts'
import { displayWidth, fit, type Terminal } from '../terminal/terminal.ts'

/** The interval between redraws, in ms. Each bar of the charts covers one interval. */
const FRAME_MS = 250
/** The interval between lines of counts if the output is not a terminal, in ms. */
const LINE_MS = 2000
/** The number of bars that are kept, which covers the whole demo. A narrow screen shows fewer. */
const BARS_MAX = 80
const BARS = '▁▂▃▄▅▆▇█'

export interface ClusterSeen {
  readonly brokers: readonly DemoBroker[]
  readonly leader: number | null
  readonly isr: readonly number[]
}

/** The statistics of the load, as `DemoLoad` reports them. */
export interface LoadSeen {
  readonly acknowledgedCount: number
  readonly tailedCount: number
  readonly longestGapMs: number
}

export class DemoScreen {
  readonly #out: Terminal
  readonly #startMs = performance.now()
  readonly #notes: string[] = []
  #seen: ClusterSeen = { brokers: [], leader: null, isr: [] }
  #load: LoadSeen | null = null
  #ackBars: number[] = []
  #tailBars: number[] = []
  #ackedBefore = 0
  #tailedBefore = 0
  #drawnLines = 0
  readonly #timer: NodeJS.Timeout

  constructor(out: Terminal) {
    this.#out = out
    this.#timer = setInterval(() => this.tick(), out.isTty ? FRAME_MS : LINE_MS)
  }

  update(seen: ClusterSeen): void {
    this.#seen = seen
  }

  /** Starts showing the counts of `load`. */
  watch(load: LoadSeen): void {
    this.#load = load
  }

  /** Shows an event with its elapsed time. */
  note(text: string): void {
    const line = `${((performance.now() - this.#startMs) / 1000).toFixed(1).padStart(6)} s  ${text}`
    this.#notes.push(line)
    if (this.#out.isTty) this.#draw()
    else void this.#out.line(line)
  }

  /** Stops redrawing, and leaves the last frame on the screen. */
  stop(): void {
    clearInterval(this.#timer)
    if (this.#out.isTty) this.#draw()
  }

  /** Samples the counts since the previous tick, and shows them. A timer calls this at intervals. */
  tick(): void {
    if (this.#load !== null) this.#count(this.#load)
    if (this.#out.isTty) this.#draw()
    else if (this.#load !== null) {
      const { acknowledgedCount, tailedCount } = this.#load
      const seconds = ((performance.now() - this.#startMs) / 1000).toFixed(1).padStart(6)
      void this.#out.line(`${seconds} s  ${acknowledgedCount} acknowledged, ${tailedCount} read`)
    }
  }

  #count({ acknowledgedCount, tailedCount }: LoadSeen): void {
    this.#ackBars = [...this.#ackBars, acknowledgedCount - this.#ackedBefore].slice(-BARS_MAX)
    this.#tailBars = [...this.#tailBars, tailedCount - this.#tailedBefore].slice(-BARS_MAX)
    this.#ackedBefore = acknowledgedCount
    this.#tailedBefore = tailedCount
  }

  #draw(): void {
    const out = this.#out
    const lines = [
      out.style('bold', 'Millrace: three brokers, acks=all, and a kill -9'),
      '',
      ...this.#seen.brokers.map((broker) => this.#brokerLine(broker)),
      '',
      ...(this.#load === null ? [] : this.#loadLines(this.#load)),
      ...this.#notes.map((note) => out.style('dim', fit(note, out.width - 1))),
    ]
    const up = this.#drawnLines === 0 ? '' : `\u001b[${this.#drawnLines}A`
    void out.write(`${up}\r\u001b[J${lines.join('\n')}\n`)
    this.#drawnLines = lines.length
  }

  #brokerLine({ id, port, pid }: DemoBroker): string {
    const out = this.#out
    const { leader, isr } = this.#seen
    const role = pid === null ? 'killed' : id === leader ? 'leader' : 'follower'
    const roleText = out.style(pid === null ? 'red' : id === leader ? 'green' : 'dim', role.padEnd(9))
    // The metadata lists a dead broker as in sync until the cluster detects the failure.
    const sync = !isr.includes(id) ? 'out of sync' : pid === null ? 'unnoticed' : 'in sync'
    const syncText = out.style(sync === 'in sync' ? 'green' : 'yellow', sync.padEnd(12))
    const where = out.style('dim', `localhost:${port}${pid === null ? '' : `  process ${pid}`}`)
    return `  broker ${id}  ${roleText}  ${syncText}  ${where}`
  }

  #loadLines(load: LoadSeen): readonly string[] {
    const rows: readonly (readonly [string, readonly number[], number])[] = [
      ['acks', this.#ackBars, load.acknowledgedCount],
      ['tail', this.#tailBars, load.tailedCount],
    ]
    const gap = `  longest time without an acknowledgement: ${humanDuration(load.longestGapMs)}`
    return [
      ...rows.map(([title, bars, count]) => this.#chart(title, bars, count)),
      this.#out.style('dim', gap),
      '',
    ]
  }

  #chart(title: string, bars: readonly number[], count: number): string {
    const head = `  ${title}  `
    const tail = `  ${humanCount(count)}`
    const width = Math.max(0, this.#out.width - 1 - displayWidth(head) - displayWidth(tail))
    // A full-height bar stands for twice the demo's normal record rate. After a failover the waiting records arrive at once, and
    // their bar is clipped.
    const full = (RATE * FRAME_MS * 2) / 1000
    const chart = bars
      .slice(width === 0 ? bars.length : -width)
      .map((value) => BARS[Math.min(BARS.length - 1, Math.round((value / full) * (BARS.length - 1)))]!)
      .join('')
    return `${head}${this.#out.style('cyan', chart)}${tail}`
  }
}
