/** Every replica as a cell, with a row per broker and a column per partition. Only the bands in view are rendered. */
import { useElementSize } from '@mantine/hooks'
import { useVirtualizer } from '@tanstack/react-virtual'
import { useRef, type ReactNode } from 'react'
import type { BrokerDescription } from '../../browser.ts'
import { hrefOf } from '../route.ts'
import { formatCompact } from '../ui/format.ts'
import { Empty, Panel } from '../ui/states.tsx'
import { Status } from '../ui/text.tsx'
import { layOutBands, type Segment } from './map-layout.ts'
import {
  describeReplica,
  REPLICA_LABELS,
  replicaLag,
  replicaState,
  type PartitionRow,
  type ReplicaState,
} from './partitions.ts'

interface Props {
  readonly brokers: readonly BrokerDescription[]
  readonly partitions: readonly PartitionRow[]
}

/** These sizes must match cluster.css. The margin holds the brokers' names, the padding and a scroll bar. */
const MARGIN_PX = 140
const ROW_PITCH_PX = 23
const BAND_HEADING_PX = 34

/** A text mark for each state, so that the state is never shown by colour alone. */
const MARKS: Readonly<Record<ReplicaState, string>> = {
  leader: 'L',
  'in-sync': '',
  'out-of-sync': '!',
  offline: '×',
}

export function ReplicaMap({ brokers, partitions }: Props): ReactNode {
  const { ref, width } = useElementSize<HTMLDivElement>()
  return (
    <Panel title="Replica map" aside={<Legend />}>
      <div ref={ref}>
        {partitions.length === 0 && (
          <Empty title="No partitions to show">Each replica appears here with its state and lag.</Empty>
        )}
        {partitions.length > 0 && width > 0 && (
          <Bands key={brokers.length} brokers={brokers} bands={layOutBands(partitions, width - MARGIN_PX)} />
        )}
      </div>
    </Panel>
  )
}

function Legend(): ReactNode {
  return (
    <div className="legend">
      {Object.entries(REPLICA_LABELS).map(([state, label]) => (
        <span key={state}>
          <span className="replica" data-state={state} aria-hidden>
            {MARKS[state as ReplicaState]}
          </span>
          {label}
        </span>
      ))}
      <span>Numbers show lag</span>
    </div>
  )
}

function Bands({
  brokers,
  bands,
}: Pick<Props, 'brokers'> & { readonly bands: readonly Segment[][] }): ReactNode {
  const scroller = useRef<HTMLDivElement>(null)
  const virtualizer = useVirtualizer({
    count: bands.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => BAND_HEADING_PX + brokers.length * ROW_PITCH_PX,
  })
  return (
    <div className="map" ref={scroller}>
      <div style={{ height: virtualizer.getTotalSize() }}>
        {virtualizer.getVirtualItems().map(({ index, start }) => (
          <div key={index} className="map-band" style={{ top: start }}>
            <div className="map-brokers">
              {brokers.map(({ id, isFenced }) => (
                <Status key={id} tone={isFenced ? 'bad' : 'good'}>
                  Broker {id}
                </Status>
              ))}
            </div>
            {bands[index]!.map(({ topic, partitions, widthPx }) => (
              <div key={topic} style={{ width: widthPx }}>
                <a className="name" title={topic} href={hrefOf(['topics', topic, 'partitions'])}>
                  {topic}
                </a>
                {brokers.map(({ id }) => (
                  <div key={id} className="map-row">
                    {partitions.map((row) => (
                      <Cell key={row.partition} row={row} brokerId={id} />
                    ))}
                  </div>
                ))}
              </div>
            ))}
          </div>
        ))}
      </div>
    </div>
  )
}

function Cell({ row, brokerId }: { readonly row: PartitionRow; readonly brokerId: number }): ReactNode {
  if (!row.replicas.includes(brokerId)) return <span className="replica" />
  const state = replicaState(row, brokerId)
  const lag = replicaLag(row, brokerId) ?? 0
  return (
    <span className="replica" role="img" data-state={state} title={describeReplica(row, brokerId)}>
      {lag > 0 && state !== 'leader' ? formatCompact(lag) : MARKS[state]}
    </span>
  )
}
