/** Small pieces of text: names from the cluster, states and figures. */
import { Badge } from '@mantine/core'
import type { ReactNode } from 'react'
import { hrefOf } from '../route.ts'
import { visible } from './format.ts'

export type Tone = 'good' | 'warn' | 'bad' | 'neutral'

/** Shows untrusted text, such as a name that a client chose. Its text direction is isolated, and it is truncated to its cell. */
export function Name({
  text,
  to,
}: {
  readonly text: string
  readonly to?: readonly (string | number)[]
}): ReactNode {
  const shown = visible(text)
  return (
    <bdi className="name" title={shown}>
      {to === undefined ? shown : <a href={hrefOf(to)}>{shown}</a>}
    </bdi>
  )
}

export function Status({ tone, children }: { readonly tone: Tone; readonly children: ReactNode }): ReactNode {
  return (
    <span className="status" data-tone={tone}>
      {children}
    </span>
  )
}

const STATE_COLORS = new Map([
  ['Stable', 'green'],
  ['CompleteCommit', 'green'],
  ['Ongoing', 'blue'],
  ['Empty', 'gray'],
  ['No workers', 'gray'],
  ['Dead', 'gray'],
  ['CompleteAbort', 'gray'],
])

/** Shows the state of a group or transaction. States that `STATE_COLORS` lacks are transitional, and shown in yellow. */
export function StateBadge({ state }: { readonly state: string | null }): ReactNode {
  return state === null ? null : <Badge color={STATE_COLORS.get(state) ?? 'yellow'}>{state}</Badge>
}

/** Shows a queue's state. `Empty` becomes "No workers", because it means that the group has no members, not that no jobs wait. */
export function QueueBadge({
  state,
  isPaused,
}: {
  readonly state: string | null
  readonly isPaused: boolean
}): ReactNode {
  if (isPaused) return <StateBadge state="Paused" />
  return <StateBadge state={state === 'Empty' ? 'No workers' : state} />
}

interface StatProps {
  readonly label: string
  readonly children: ReactNode
  readonly detail?: ReactNode
  readonly tone?: Tone
}

export function Stat({ label, children, detail, tone }: StatProps): ReactNode {
  return (
    <div className="panel stat" role="group" aria-label={label}>
      <span className="dimmed">{label}</span>
      <strong data-tone={tone}>{children}</strong>
      {detail !== undefined && <small className="dimmed">{detail}</small>}
    </div>
  )
}
