/** Resets a group's offsets. It commits exactly the offsets that the preview shows. */
import { Alert, Group, NativeSelect, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { GroupDescription, TopicPartition } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { ActionForm } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { counted, formatCount } from '../ui/format.ts'
import { timeFieldOf } from '../ui/input.ts'
import { Empty, Loaded, Panel } from '../ui/states.tsx'
import { partitionKey, type GroupPartition } from './group-lag.ts'
import { planReset, type PlannedReset, type ResetKind } from './reset-plan.ts'

const KINDS: readonly { readonly value: ResetKind; readonly label: string; readonly field?: string }[] = [
  { value: 'earliest', label: 'The earliest record' },
  { value: 'latest', label: 'The end' },
  { value: 'time', label: 'A time', field: 'Time' },
  { value: 'offset', label: 'An offset', field: 'Offset' },
  { value: 'shift', label: 'A relative position', field: 'Shift by' },
]

const COLUMNS: readonly Column<PlannedReset>[] = [
  nameColumn('Topic', ({ topic }) => topic),
  numberColumn('Partition', ({ partition }) => partition, String),
  numberColumn('Committed', ({ committed }) => committed),
  numberColumn('New offset', ({ offset }) => offset),
  numberColumn(
    'Change',
    ({ committed, offset }) => (committed === null ? null : offset - committed),
    (change) => `${(change ?? 0) > 0 ? '+' : ''}${formatCount(change)}`,
  ),
  numberColumn('New lag', ({ lag }) => lag),
]

interface Props {
  readonly group: GroupDescription
  readonly partitions: readonly GroupPartition[]
  /** If set, the form opens prefilled to shift this one partition. */
  readonly only?: TopicPartition & { readonly shift: number }
}

export function ResetForm({ group: { groupId, members }, partitions, only }: Props): ReactNode {
  const { admin } = useSession()
  const [topic, setTopic] = useInputState(only?.topic ?? '')
  const [partition, setPartition] = useInputState(String(only?.partition ?? ''))
  const [kind, setKind] = useInputState<ResetKind>(only === undefined ? 'earliest' : 'shift')
  const [argument, setArgument] = useInputState(only === undefined ? '' : String(only.shift))
  const ofTopic = partitions.filter((one) => topic === '' || one.topic === topic)
  const plan = useQuery({
    // Include the member count in the query key, so that the reset is planned again when members leave. They commit offsets until
    // they do, which makes an earlier plan stale.
    queryKey: ['reset', groupId, topic, partition, kind, argument, members.length],
    queryFn: () =>
      planReset(
        admin,
        ofTopic.filter((one) => partition === '' || String(one.partition) === partition),
        kind,
        argument,
      ),
    refetchInterval: false,
    refetchOnWindowFocus: false,
    gcTime: 0,
  })
  const planned = plan.data ?? []
  const run = async (): Promise<string> => {
    await admin.alterGroupOffsets(
      groupId,
      planned.map(({ topic, partition, offset }) => ({ topic, partition, offset })),
    )
    return `Reset ${counted(planned.length, 'offset')}`
  }
  const chooseKind = (chosen: ResetKind): void => {
    setKind(chosen)
    setArgument(chosen === 'time' ? timeFieldOf(Date.now()) : '0')
  }
  const { field } = KINDS.find(({ value }) => value === kind)!
  return (
    <ActionForm
      submit="Reset"
      run={run}
      isDestructive
      isDisabled={members.length > 0 || planned.length === 0}
    >
      {members.length > 0 && (
        <Alert color="yellow">
          The group has {counted(members.length, 'member')}. Stop its consumers to apply a reset.
        </Alert>
      )}
      <Group grow>
        <NativeSelect
          label="Topic"
          data={[{ value: '', label: 'All topics' }, ...new Set(partitions.map((one) => one.topic))]}
          value={topic}
          onChange={(event) => {
            setTopic(event)
            setPartition('')
          }}
        />
        <NativeSelect
          label="Partition"
          data={[
            { value: '', label: 'All partitions' },
            ...(topic === '' ? [] : ofTopic.map((one) => String(one.partition))),
          ]}
          disabled={topic === ''}
          value={partition}
          onChange={setPartition}
        />
        <NativeSelect
          label="Reset to"
          data={KINDS.map(({ value, label }) => ({ value, label }))}
          data-autofocus
          value={kind}
          onChange={(event) => chooseKind(event.target.value as ResetKind)}
        />
        {field !== undefined && (
          <TextInput
            label={field}
            type={kind === 'time' ? 'datetime-local' : 'text'}
            step={1}
            value={argument}
            onChange={setArgument}
          />
        )}
      </Group>
      <Panel title="Preview">
        <Loaded query={plan}>
          {(rows) => (
            <DataTable
              label="Preview"
              rows={rows}
              columns={COLUMNS}
              keyOf={partitionKey}
              maxHeight="300px"
              empty={<Empty title="No offsets to reset" />}
            />
          )}
        </Loaded>
      </Panel>
    </ActionForm>
  )
}
