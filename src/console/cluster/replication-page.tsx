/** The replica map and the same partitions as a table, with filters. */
import { Switch } from '@mantine/core'
import type { ReactNode } from 'react'
import { useParameter } from '../route.ts'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { counted } from '../ui/format.ts'
import { Loaded, Page, Panel } from '../ui/states.tsx'
import { PartitionsTable } from './partitions-table.tsx'
import { hasProblem, partitionRows } from './partitions.ts'
import { useTopics, useUsage } from './queries.ts'
import { useCluster } from '../session/use-cluster.ts'
import { ReplicaMap } from './replica-map.tsx'

export function ReplicationPage(): ReactNode {
  const cluster = useCluster()
  const topics = useTopics()
  const usage = useUsage('', topics.data).data
  const matches = useFilter()
  const [only, setOnly] = useParameter('only')
  const rows = partitionRows(topics.data?.filter(({ name }) => matches(name)) ?? [], usage).filter(
    (row) => only === '' || hasProblem(row),
  )
  const actions = (
    <>
      <Switch
        label="Only problems"
        mr="xs"
        checked={only !== ''}
        onChange={(event) => setOnly(event.target.checked ? 'problems' : '')}
      />
      <FilterInput label="Filter topics" />
    </>
  )
  return (
    <Page title="Replication" actions={actions}>
      <Loaded query={topics}>
        {() => (
          <>
            <Loaded query={cluster}>
              {({ brokers }) => <ReplicaMap brokers={brokers} partitions={rows} />}
            </Loaded>
            <Panel
              title="Partitions"
              aside={<span className="dimmed">{counted(rows.length, 'partition')}</span>}
            >
              <PartitionsTable rows={rows} showsTopic />
            </Panel>
          </>
        )}
      </Loaded>
    </Page>
  )
}
