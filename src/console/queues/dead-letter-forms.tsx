/** The forms that redrive and discard a queue's dead letters. */
import { Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import type { ReactNode } from 'react'
import type { DeadLetter } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { ActionForm } from '../ui/action.tsx'
import { counted } from '../ui/format.ts'
import { parseInteger } from '../ui/input.ts'

interface Props {
  readonly groupId: string
  /** Default: the oldest ones. */
  readonly only?: readonly DeadLetter[]
}

export function RedriveForm({ groupId, only }: Props): ReactNode {
  const { admin } = useSession()
  const [limit, setLimit] = useInputState('')
  const [topic, setTopic] = useInputState('')
  const run = async (): Promise<string> => {
    const count = await admin.redriveDeadLetters(groupId, {
      limit: parseLimit(limit),
      only,
      topic: topic === '' ? undefined : topic,
    })
    return `Redrove ${counted(count, 'dead letter')}`
  }
  return (
    <ActionForm submit="Redrive" run={run}>
      <Text size="sm">
        This appends {selection(only)} to the topic again. Every group that reads the topic receives them.
      </Text>
      {only === undefined && (
        <TextInput
          label="At most"
          placeholder="All"
          inputMode="numeric"
          data-autofocus
          value={limit}
          onChange={setLimit}
        />
      )}
      <TextInput
        label="Destination topic"
        placeholder="The original topic"
        value={topic}
        onChange={setTopic}
      />
    </ActionForm>
  )
}

export function DiscardForm({ groupId, only }: Props): ReactNode {
  const { admin } = useSession()
  const [limit, setLimit] = useInputState('')
  const run = async (): Promise<string> => {
    const count = await admin.discardDeadLetters(groupId, { limit: parseLimit(limit), only })
    return `Discarded ${counted(count, 'dead letter')}`
  }
  return (
    <ActionForm submit="Discard" run={run} isDestructive>
      <Text size="sm">
        This marks {selection(only)} as handled. They stay in the dead-letter topic until its retention ends.
      </Text>
      {only === undefined && (
        <TextInput
          label="At most"
          placeholder="All"
          inputMode="numeric"
          data-autofocus
          value={limit}
          onChange={setLimit}
        />
      )}
    </ActionForm>
  )
}

function selection(only: Props['only']): string {
  return only === undefined ? 'the dead letters, oldest first,' : counted(only.length, 'chosen dead letter')
}

function parseLimit(text: string): number | undefined {
  return text === '' ? undefined : parseInteger('the limit', text, 1)
}
