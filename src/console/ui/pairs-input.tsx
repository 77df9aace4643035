/** Edits a list of names with values, such as headers or settings. */
import { ActionIcon, Button, Group, Stack, TextInput } from '@mantine/core'
import { Plus, X } from 'lucide-react'
import type { ReactNode } from 'react'

export type Pair = readonly [name: string, value: string]

interface Props {
  readonly noun: 'Header' | 'Setting'
  readonly pairs: readonly Pair[]
  readonly onChange: (pairs: readonly Pair[]) => void
}

export function PairsInput({ noun, pairs, onChange }: Props): ReactNode {
  return (
    <Stack gap="xs" align="flex-start">
      {pairs.map(([name, value], index) => (
        <Group key={index} gap="xs" wrap="nowrap" w="100%">
          <TextInput
            flex={1}
            aria-label={`${noun} name`}
            placeholder="Name"
            required
            autoFocus
            value={name}
            onChange={(event) => onChange(pairs.with(index, [event.target.value, value]))}
          />
          <TextInput
            flex={1}
            aria-label={`${noun} value`}
            placeholder="Value"
            value={value}
            onChange={(event) => onChange(pairs.with(index, [name, event.target.value]))}
          />
          <ActionIcon
            variant="subtle"
            color="gray"
            aria-label={`Remove ${noun.toLowerCase()}`}
            onClick={() => onChange(pairs.toSpliced(index, 1))}
          >
            <X size={15} />
          </ActionIcon>
        </Group>
      ))}
      <Button
        variant="subtle"
        size="compact-sm"
        leftSection={<Plus size={14} />}
        onClick={() => onChange([...pairs, ['', '']])}
      >
        Add {noun.toLowerCase()}
      </Button>
    </Stack>
  )
}
