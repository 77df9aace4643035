/** The frame around every page: navigation, the state of the connection, and the user. */
import {
  ActionIcon,
  Alert,
  Badge,
  Button,
  Group,
  Loader,
  useComputedColorScheme,
  useMantineColorScheme,
} from '@mantine/core'
import { LogOut, Moon, Sun } from 'lucide-react'
import { useRef, type ReactNode } from 'react'
import { useCluster } from '../session/use-cluster.ts'
import { useController } from '../cluster/queries.ts'
import { codeOf } from '../errors.ts'
import { useSession } from '../session/session.ts'
import { Name, Status } from '../ui/text.tsx'
import { Logo } from './logo.tsx'
import { PageBoundary } from './page-boundary.tsx'
import { hrefOf, useRoute } from '../route.ts'
import { pageOf, SECTIONS } from './sections.tsx'
import { Shortcuts } from './shortcuts.tsx'

interface Props {
  readonly onSignOut: () => void
}

export function Shell({ onSignOut }: Props): ReactNode {
  const { user, isReadOnly } = useSession()
  const { path } = useRoute()
  const content = useRef<HTMLElement>(null)
  const current = path[0] === 'brokers' ? '' : path[0]
  return (
    <div className="shell">
      <aside className="sidebar">
        <button className="skip-link" onClick={() => content.current?.focus()}>
          Skip to the page
        </button>
        <Logo />
        <nav aria-label="Sections">
          {SECTIONS.map(({ path, label, icon: Icon }) => (
            <a key={path} href={hrefOf([path])} aria-current={path === current ? 'page' : undefined}>
              <Icon size={17} />
              {label}
            </a>
          ))}
        </nav>
        <footer>
          {isReadOnly && <Badge color="gray">Read-only</Badge>}
          {user !== null && (
            <Group justify="space-between" wrap="nowrap">
              <Name text={user} />
              <ActionIcon
                variant="subtle"
                color="gray"
                aria-label="Sign out"
                title="Sign out"
                onClick={onSignOut}
              >
                <LogOut size={16} />
              </ActionIcon>
            </Group>
          )}
          <Group justify="space-between" wrap="nowrap" gap={4}>
            <ConnectionStatus />
            <Group gap={0} wrap="nowrap">
              <Shortcuts />
              <SchemeToggle />
            </Group>
          </Group>
        </footer>
      </aside>
      <main className="content" ref={content} tabIndex={-1}>
        <ConnectionAlert onSignOut={onSignOut} />
        <ControllerAlert />
        <PageBoundary key={hrefOf(path.slice(0, 2))}>{pageOf(path)}</PageBoundary>
      </main>
    </div>
  )
}

function ConnectionStatus(): ReactNode {
  const { isSuccess, errorUpdateCount } = useCluster()
  if (isSuccess) return <Status tone="good">Connected</Status>
  return <Status tone="warn">{errorUpdateCount > 0 ? 'Reconnecting' : 'Connecting'}</Status>
}

function ConnectionAlert({ onSignOut }: Props): ReactNode {
  const { isSuccess, errorUpdateCount, error } = useCluster()
  if (isSuccess || errorUpdateCount === 0) return null
  if (codeOf(error) === 'SASL_AUTHENTICATION_FAILED')
    return (
      <Alert color="red" title="The cluster no longer accepts your credentials">
        <Button size="xs" onClick={onSignOut}>
          Sign in again
        </Button>
      </Alert>
    )
  return (
    <Alert color="yellow" icon={<Loader size={16} color="yellow" />} title="Cannot reach the cluster">
      The console keeps trying; what it shows may be out of date. Check that the broker at {location.host} is
      running, and that a port forward or proxy in front of it passes WebSockets on. Under a name that no
      broker advertises, websocket.hosts must list {location.hostname}.
    </Alert>
  )
}

function ControllerAlert(): ReactNode {
  const { isSuccess } = useCluster()
  if (useController() !== 'lost' || !isSuccess) return null
  return (
    <Alert color="red" title="No controller is active">
      The states of brokers, leaders and replicas are those from before it was lost.
    </Alert>
  )
}

function SchemeToggle(): ReactNode {
  // Keep transitions, because suppressing them would inject a style element, which the page's Content Security Policy forbids.
  const { setColorScheme } = useMantineColorScheme({ keepTransitions: true })
  const other = useComputedColorScheme() === 'dark' ? 'light' : 'dark'
  const label = `Use the ${other} theme`
  return (
    <ActionIcon
      variant="subtle"
      color="gray"
      aria-label={label}
      title={label}
      onClick={() => setColorScheme(other)}
    >
      {other === 'dark' ? <Moon size={16} /> : <Sun size={16} />}
    </ActionIcon>
  )
}
