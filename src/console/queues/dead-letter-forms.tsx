/** The forms that redrive and discard a queue's dead letters. */
import { Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import type { ReactNode } from 'react'
import { useSession } from '../session/session.ts'
import { ActionForm } from '../ui/action.tsx'
import { counted } from '../ui/format.ts'
import { parseInteger } from '../ui/input.ts'

interface Props {
  readonly groupId: string
}

export function RedriveForm({ groupId }: Props): ReactNode {
  const { admin } = useSession()
  const [limit, setLimit] = useInputState('')
  const [topic, setTopic] = useInputState('')
  const run = async (): Promise<string> => {
    const count = await admin.redriveDeadLetters(groupId, {
      limit: parseLimit(limit),
      topic: topic === '' ? undefined : topic,
    })
    return `Redrove ${counted(count, 'dead letter')}`
  }
  return (
    <ActionForm submit="Redrive" run={run}>
      <Text size="sm">
        This appends the dead letters to the topic again, oldest first. Every group that reads the topic
        receives them.
      </Text>
      <TextInput
        label="At most"
        placeholder="All"
        inputMode="numeric"
        data-autofocus
        value={limit}
        onChange={setLimit}
      />
      <TextInput
        label="Destination topic"
        placeholder="The original topic"
        value={topic}
        onChange={setTopic}
      />
    </ActionForm>
  )
}

export function DiscardForm({ groupId }: Props): ReactNode {
  const { admin } = useSession()
  const [limit, setLimit] = useInputState('')
  const run = async (): Promise<string> => {
    const count = await admin.discardDeadLetters(groupId, { limit: parseLimit(limit) })
    return `Discarded ${counted(count, 'dead letter')}`
  }
  return (
    <ActionForm submit="Discard" run={run} isDestructive>
      <Text size="sm">
        This marks the dead letters as handled, oldest first. They stay in the dead-letter topic until its
        retention ends.
      </Text>
      <TextInput
        label="At most"
        placeholder="All"
        inputMode="numeric"
        data-autofocus
        value={limit}
        onChange={setLimit}
      />
    </ActionForm>
  )
}

function parseLimit(text: string): number | undefined {
  return text === '' ? undefined : parseInteger('the limit', text, 1)
}
