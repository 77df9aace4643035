/** Moves one partition to other brokers. */
import { Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { MoveRight } from 'lucide-react'
import type { ReactNode } from 'react'
import { onCluster } from '../session/permissions.ts'
import { useSession } from '../session/session.ts'
import { useCluster } from '../session/use-cluster.ts'
import { Action, ActionForm, type Run } from '../ui/action.tsx'
import { parseBrokerIds } from '../ui/input.ts'
import { checkUnchanged } from '../ui/unchanged.ts'
import type { PartitionRow } from './partitions.ts'

interface Props {
  readonly row: PartitionRow
}

export function MoveAction({ row }: Props): ReactNode {
  return (
    <Action
      label={`Move ${row.topic}-${row.partition}`}
      icon={MoveRight}
      look="icon"
      needs={[onCluster('ALTER')]}
    >
      <MoveForm row={row} />
    </Action>
  )
}

function MoveForm({ row: { topic, partition, replicas: current } }: Props): ReactNode {
  const { admin } = useSession()
  const live = useCluster().data?.brokers.filter(({ isFenced }) => !isFenced) ?? []
  const [text, setText] = useInputState(current.join(', '))
  const count = text.match(/\d+/g)?.length ?? 0
  const run: Run = async (options) => {
    const replicas = parseBrokerIds(text)
    const [now] = await admin.describeTopics([topic], options)
    checkUnchanged(
      'move the partition',
      'its replicas have changed',
      current,
      now!.partitions[partition]?.replicas,
    )
    await admin.alterPartitionReassignments([{ topic, partition, replicas }], options)
    return `Moving ${topic}-${partition} to ${replicas.join(', ')}`
  }
  return (
    <ActionForm submit="Move" run={run} isDisabled={count === 0}>
      <Text size="sm" className="wrapping">
        Old replicas are removed once the new ones are in sync. Live brokers:{' '}
        {live.map(({ id, rack }) => (rack === null ? id : `${id} (${rack})`)).join(', ')}.
      </Text>
      <TextInput
        label="Brokers"
        description={`The preferred leader first.${count === current.length ? '' : ` The replication factor changes from ${current.length} to ${count}.`}`}
        data-autofocus
        autoComplete="off"
        value={text}
        onChange={setText}
      />
    </ActionForm>
  )
}
