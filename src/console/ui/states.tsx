/** Pages and panels, and what they show while loading, when empty and after an error. */
import { Alert, Group, Loader, Title } from '@mantine/core'
import { useDocumentTitle } from '@mantine/hooks'
import type { UseQueryResult } from '@tanstack/react-query'
import { CircleAlert, Inbox, Lock, SearchX, type LucideIcon } from 'lucide-react'
import { useRef, type ReactNode } from 'react'
import { useCluster } from '../session/use-cluster.ts'
import { codeOf, isDenied, isMissing } from '../errors.ts'
import { hrefOf } from '../route.ts'
import { visible } from './format.ts'
import { Name } from './text.tsx'

/** Error messages are truncated to this length, because the error of a call with thousands of items names each item. */
const MESSAGE_LENGTH_MAX = 600

interface PageProps {
  readonly title: string
  readonly parent?: { readonly path: string | readonly string[]; readonly label: string }
  readonly badge?: ReactNode
  /** Keeps the actions at the top on a phone, where those of a page with a parent otherwise come last. */
  readonly leadsWithActions?: true
  readonly actions?: ReactNode
  readonly children: ReactNode
}

export function Page({ title, parent, badge, actions, leadsWithActions, children }: PageProps): ReactNode {
  useDocumentTitle(`${visible(title)} · Millrace`)
  return (
    <>
      <header className="page-header" data-defers-actions={parent !== undefined && leadsWithActions !== true}>
        <div className="page-title">
          {parent !== undefined && (
            <a href={hrefOf([parent.path].flat())}>
              <Name text={parent.label} />
            </a>
          )}
          <Title order={1}>
            <Name text={title} />
          </Title>
          {badge}
        </div>
        <Group gap="xs" className="page-actions">
          {actions}
        </Group>
      </header>
      {children}
    </>
  )
}

interface PanelProps {
  readonly title: string
  readonly aside?: ReactNode
  readonly children: ReactNode
}

export function Panel({ title, aside, children }: PanelProps): ReactNode {
  return (
    <section className="panel" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  )
}

interface EmptyProps {
  readonly title: string
  readonly icon?: LucideIcon
  readonly children?: ReactNode
}

export function Empty({ title, icon: Icon = Inbox, children }: EmptyProps): ReactNode {
  return (
    <div className="empty">
      <Icon size={26} strokeWidth={1.5} />
      <strong>{title}</strong>
      <span>{children}</span>
    </div>
  )
}

export function Loading(): ReactNode {
  return (
    <div className="empty" role="progressbar" aria-label="Loading">
      <Loader size="sm" />
    </div>
  )
}

export function ErrorAlert({ error }: { readonly error: Error }): ReactNode {
  return (
    <Alert color="red" className="wrapping" icon={<CircleAlert size={18} />}>
      {messageOf(error)}
    </Alert>
  )
}

export function Failure({
  error,
  remedy = '',
}: {
  readonly error: Error
  readonly remedy?: string | undefined
}): ReactNode {
  if (isDenied(error))
    return (
      <Empty icon={Lock} title="Not permitted">
        {messageOf(error)}
        {remedy && `. ${remedy}`}
      </Empty>
    )
  if (isMissing(error))
    return (
      <Empty icon={SearchX} title="Not found">
        {messageOf(error)}
      </Empty>
    )
  if (codeOf(error) === 'SECURITY_DISABLED')
    return (
      <Empty icon={Lock} title="Authorization is off">
        Every client may do everything. Set authorizer.class.name, or start the broker with --secure.
      </Empty>
    )
  return (
    <Empty icon={CircleAlert} title="Cannot load this">
      {messageOf(error)}
    </Empty>
  )
}

interface LoadedProps<T> {
  readonly query: UseQueryResult<T>
  /** What a user who is denied the query can do. */
  readonly remedy?: string
  readonly children: (data: T) => ReactNode
}

/** The query's data, unless it was deleted or access was revoked. A page's badge and actions must go with its content. */
export function currentOf<T>({ data, error }: UseQueryResult<T>): T | undefined {
  return isDenied(error) || isMissing(error) ? undefined : data
}

/** After a failed refresh the previous data stays, with a warning, unless it was deleted or access was revoked. */
export function Loaded<T>({ query: { data, error }, remedy, children }: LoadedProps<T>): ReactNode {
  const isConnected = useCluster().isSuccess
  // Remember the last error, because a query without data clears its error during each new attempt.
  const lastError = useRef(error)
  if (error !== null || data !== undefined) lastError.current = error
  if (data === undefined)
    return lastError.current === null ? <Loading /> : <Failure error={lastError.current} remedy={remedy} />
  if (error !== null && (isDenied(error) || isMissing(error)))
    return <Failure error={error} remedy={remedy} />
  return (
    <>
      {error !== null && isConnected && (
        <div className="stale" role="status">
          Not up to date. {messageOf(error)}
        </div>
      )}
      {children(data)}
    </>
  )
}

function messageOf({ message }: Error): string {
  return visible(message.length > MESSAGE_LENGTH_MAX ? `${message.slice(0, MESSAGE_LENGTH_MAX)}…` : message)
}
