/** Sets or edits the quota of a user, a client ID, or both. */
import { Group, NativeSelect, Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useState, type ReactNode } from 'react'
import type { QuotaDescription, QuotaEntity } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { ActionForm } from '../ui/action.tsx'

/** The user or client ID of a quota: a name, null for the default, or undefined if the quota applies regardless of it. */
type Part = QuotaEntity['user']

const SCOPES = [
  { value: 'named', label: 'Named' },
  { value: 'default', label: 'Default for each' },
  { value: 'any', label: 'Any' },
]

export function describeEntity({ user, clientId }: QuotaEntity): string {
  const describe = (noun: string, part: Part): string[] =>
    part === undefined ? [] : [part === null ? `the default ${noun}` : `${noun} ${part}`]
  return [...describe('user', user), ...describe('client', clientId)].join(' with ')
}

export function QuotaForm({ existing }: { readonly existing?: QuotaDescription }): ReactNode {
  const { admin } = useSession()
  const [user, setUser] = useState<Part>(existing === undefined ? '' : existing.user)
  const [clientId, setClientId] = useState<Part>(existing?.clientId)
  const [produce, setProduce] = useInputState(String(existing?.producerByteRate ?? ''))
  const [consume, setConsume] = useInputState(String(existing?.consumerByteRate ?? ''))
  const [request, setRequest] = useInputState(String(existing?.requestPercentage ?? ''))
  const run = async (): Promise<string> => {
    if (user === undefined && clientId === undefined)
      throw new Error('Cannot set the quota: choose a user, a client ID or both')
    const limits = Object.entries({
      producerByteRate: parseLimit(produce),
      consumerByteRate: parseLimit(consume),
      requestPercentage: parseLimit(request),
    })
    // For a new quota, send only the limits that were entered. The entity may already have other limits, which the form has not shown.
    const changed = limits.filter(([, limit]) => existing !== undefined || limit !== null)
    if (changed.length === 0) throw new Error('Cannot set the quota: enter at least one limit')
    await admin.alterQuotas({ user, clientId }, Object.fromEntries(changed))
    return `Set the quota of ${describeEntity({ user, clientId })}`
  }
  const field = { inputMode: 'decimal', placeholder: 'Not set', autoComplete: 'off' } as const
  return (
    <ActionForm submit="Save" run={run}>
      {existing === undefined && (
        <>
          <PartInput noun="User" part={user} onChange={setUser} />
          <PartInput noun="Client ID" part={clientId} onChange={setClientId} />
        </>
      )}
      <TextInput {...field} label="Produced bytes per second" value={produce} onChange={setProduce} />
      <TextInput {...field} label="Consumed bytes per second" value={consume} onChange={setConsume} />
      <TextInput
        {...field}
        label="Request time in percent of one thread"
        value={request}
        onChange={setRequest}
      />
      <Text size="sm" c="dimmed">
        Each broker applies the limits separately.
      </Text>
    </ActionForm>
  )
}

function PartInput({
  noun,
  part,
  onChange,
}: {
  readonly noun: string
  readonly part: Part
  readonly onChange: (part: Part) => void
}): ReactNode {
  return (
    <Group grow>
      <NativeSelect
        label={`${noun} scope`}
        data={SCOPES}
        value={part === undefined ? 'any' : part === null ? 'default' : 'named'}
        onChange={({ target: { value } }) =>
          onChange(value === 'any' ? undefined : value === 'default' ? null : '')
        }
      />
      <TextInput
        label={`${noun} name`}
        required={typeof part === 'string'}
        disabled={typeof part !== 'string'}
        autoComplete="off"
        value={part ?? ''}
        onChange={(event) => onChange(event.target.value)}
      />
    </Group>
  )
}

function parseLimit(text: string): number | null {
  if (text.trim() === '') return null
  const limit = Number(text)
  if (limit > 0 && Number.isFinite(limit)) return limit
  throw new Error(`Cannot use "${text}" as a limit: expected a positive number`)
}
