/** Sets or edits the quota of a user, a client ID, or both, and edits that of an address. */
import { Group, NativeSelect, Text, TextInput } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { QuotaDescription, QuotaEntity, QuotaLimits, QuotaTarget } from '../../browser.ts'
import { findNameMistake } from '../../inspection/typing-mistakes.ts'
import { useSession } from '../session/session.ts'
import { ActionForm, type Run } from '../ui/action.tsx'
import { checkUnchanged } from '../ui/unchanged.ts'

/** The user or client ID of a quota: a name, null for the default, or undefined if the quota applies regardless of it. */
type Part = QuotaEntity['user']

const SCOPES = [
  { value: 'named', label: 'Named' },
  { value: 'default', label: 'Default for each' },
  { value: 'any', label: 'Any' },
]

const LABELS = {
  producerByteRate: 'Produced bytes per second',
  consumerByteRate: 'Consumed bytes per second',
  requestPercentage: 'Request time in percent of one thread',
  controllerMutationRate: 'Partitions created or deleted per second',
  connectionCreationRate: 'New connections per second',
} satisfies Record<keyof QuotaLimits, string>

/** The limits that such an entity can have. */
export function limitsOf({ ip }: QuotaTarget): (keyof QuotaLimits)[] {
  const names = Object.keys(LABELS) as (keyof QuotaLimits)[]
  return names.filter((name) => (name === 'connectionCreationRate') === (ip !== undefined))
}

export function describeEntity({ user, clientId, ip }: QuotaTarget): string {
  const describe = (noun: string, part: Part): string[] =>
    part === undefined ? [] : [part === null ? `the default ${noun}` : `${noun} ${part}`]
  return [...describe('user', user), ...describe('client', clientId), ...describe('address', ip)].join(
    ' with ',
  )
}

export function QuotaForm({ existing }: { readonly existing?: QuotaDescription }): ReactNode {
  const { admin } = useSession()
  const [user, setUser] = useState<Part>(existing === undefined ? '' : existing.user)
  const [clientId, setClientId] = useState<Part>(existing?.clientId)
  const entity = { user, clientId, ip: existing?.ip }
  const [typed, setTyped] = useState<Partial<Record<keyof QuotaLimits, string>>>({})
  const run: Run = async (options) => {
    if (describeEntity(entity) === '')
      throw new Error('Cannot set the quota: choose a user, a client ID or both')
    const mistake =
      existing === undefined ? (findNameMistake(user ?? '') ?? findNameMistake(clientId ?? '')) : null
    if (mistake !== null) throw new Error(`Cannot set the quota: ${mistake}`)
    // Send only the limits that were edited. The others may differ from what the form shows.
    const edited = limitsOf(entity)
      .flatMap((name) => (typed[name] === undefined ? [] : [[name, parseLimit(typed[name])] as const]))
      .filter(([name, limit]) => limit !== (existing?.[name] ?? null))
    if (edited.length === 0)
      throw new Error(`Cannot set the quota: ${existing ? 'change' : 'enter'} at least one limit`)
    if (existing !== undefined) {
      const all = await (entity.ip === undefined
        ? admin.describeQuotas(entity, options)
        : admin.describeIpQuotas(options))
      const current = all.find(
        (one: QuotaTarget) => one.user === user && one.clientId === clientId && one.ip === entity.ip,
      )
      for (const [name] of edited)
        checkUnchanged('set the quota', 'it has changed', existing[name] ?? null, current?.[name] ?? null)
    }
    await admin.alterQuotas(entity, Object.fromEntries(edited), options)
    return `Set the quota of ${describeEntity(entity)}`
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
      {limitsOf(entity).map((name) => (
        <TextInput
          {...field}
          key={name}
          label={LABELS[name]}
          value={typed[name] ?? String(existing?.[name] ?? '')}
          onChange={(event) => setTyped({ ...typed, [name]: event.target.value })}
        />
      ))}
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
