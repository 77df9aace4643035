/** A chart of one figure over time. Its heading shows the latest value, or the one under the pointer. */
import { useComputedColorScheme } from '@mantine/core'
import { useElementSize } from '@mantine/hooks'
import { useLayoutEffect, useRef, useState, type ReactNode } from 'react'
import uPlot from 'uplot'
import { formatBytes, formatCompact, formatCount, formatTime } from './format.ts'
import type { Sample } from './history.ts'
import { Panel } from './states.tsx'

interface Props {
  readonly title: string
  readonly samples: readonly Sample[]
  readonly isBytes?: boolean
  /** Formats the heading's value and the axis. It must be the same function in each render. */
  readonly format?: (value: number) => string
}

const HEIGHT = 150
const SPAN_SECONDS_MIN = 30
/** Steps that give round labels in KiB and MiB. */
const BYTE_STEPS = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent)
const COLORS = {
  light: { line: '#1c6fd6', fill: '#1c6fd61f', grid: '#e9edf2', text: '#5f6b7c' },
  dark: { line: '#58a6ff', fill: '#58a6ff26', grid: '#232b38', text: '#929db0' },
}

export function TimeChart({ title, samples, isBytes = false, format }: Props): ReactNode {
  const { ref, width } = useElementSize<HTMLDivElement>()
  const target = useRef<HTMLDivElement>(null)
  const colors = COLORS[useComputedColorScheme()]
  const [plot, setPlot] = useState<uPlot | null>(null)
  const [pointedIndex, setPointedIndex] = useState<number | null>(null)

  useLayoutEffect(() => {
    if (width === 0) return
    const axis: uPlot.Axis = {
      stroke: colors.text,
      font: '11px Inter, sans-serif',
      ticks: { show: false },
      grid: { stroke: colors.grid, width: 1 },
    }
    const options: uPlot.Options = {
      width,
      height: HEIGHT,
      padding: [10, 26, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      hooks: { setCursor: [({ cursor }) => setPointedIndex(cursor.idx ?? null)] },
      scales: {
        x: { range: ({ data: [times] }) => timeRange(times) },
        y: { range: (_plot, _min, max) => [0, Math.max(max * 1.15, 4)] },
      },
      axes: [
        { ...axis, size: 28, space: 90, values: (_plot, ticks) => ticks.map((tick) => clockOf(tick * 1000)) },
        {
          ...axis,
          ...(isBytes && { incrs: BYTE_STEPS }),
          size: 62,
          space: 24,
          values: (_plot, ticks) =>
            ticks.map((tick) => (format ?? (isBytes ? formatBytes : formatCompact))(tick)),
        },
      ],
      series: [{}, { stroke: colors.line, fill: colors.fill, width: 2, points: { show: false } }],
    }
    const created = new uPlot(options, [[], []], target.current!)
    setPlot(created)
    return () => created.destroy()
  }, [width, colors, isBytes, format])

  useLayoutEffect(() => {
    plot?.setData([samples.map(({ timeMs }) => timeMs / 1000), samples.map(({ value }) => value)])
  }, [plot, samples])

  const pointed = pointedIndex === null ? undefined : samples[pointedIndex]
  const value = (pointed ?? samples.at(-1))?.value ?? null
  const aside = (
    <span className="chart-value">
      {pointed !== undefined && <span className="dimmed">{clockOf(pointed.timeMs)}</span>}
      <strong>
        {format && value !== null ? format(value) : (isBytes ? formatBytes : formatCount)(value)}
      </strong>
    </span>
  )
  return (
    <Panel title={title} aside={aside}>
      <div ref={ref} className="chart" style={{ height: HEIGHT }} role="img" aria-label={`Chart of ${title}`}>
        <div ref={target} />
      </div>
    </Panel>
  )
}

function timeRange(times: ArrayLike<number>): [number, number] {
  const end = times[times.length - 1] ?? Date.now() / 1000
  return [Math.min(times[0] ?? end, end - SPAN_SECONDS_MIN), end]
}

function clockOf(timeMs: number): string {
  return formatTime(timeMs).slice(11, 19)
}
