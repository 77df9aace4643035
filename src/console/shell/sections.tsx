/** The console's sections: navigation, shortcut and pages of each. */
import {
  ArrowLeftRight,
  Braces,
  CalendarClock,
  Copy,
  Database,
  Gauge,
  Grid3x3,
  KeyRound,
  Layers,
  ListChecks,
  LockKeyhole,
  Scale,
  ShieldCheck,
  SlidersHorizontal,
  Users,
  type LucideIcon,
} from 'lucide-react'
import type { ReactNode } from 'react'
import { parsePlace } from '../../inspection/job-text.ts'
import { BalancerPage } from '../balancer/balancer-page.tsx'
import { BrokerPage } from '../cluster/broker-page.tsx'
import { OverviewPage } from '../cluster/overview-page.tsx'
import { ReplicationPage } from '../cluster/replication-page.tsx'
import { GroupPage } from '../groups/group-page.tsx'
import { GroupsPage } from '../groups/groups-page.tsx'
import { KeysPage } from '../keys/keys-page.tsx'
import { LocksPage } from '../locks/locks-page.tsx'
import { MirrorPage, MirrorsPage } from '../mirrors/mirrors-page.tsx'
import { JobPage } from '../queues/job-page.tsx'
import { QueuePage } from '../queues/queue-page.tsx'
import { QueuesPage } from '../queues/queues-page.tsx'
import { SchedulesPage } from '../schedules/schedules-page.tsx'
import { SchemasPage } from '../schemas/schemas-page.tsx'
import { SubjectPage } from '../schemas/subject-page.tsx'
import { AclsPage } from '../security/acls-page.tsx'
import { QuotasPage } from '../security/quotas-page.tsx'
import { UsersPage } from '../security/users-page.tsx'
import { TopicPage } from '../topics/topic-page.tsx'
import { TopicsPage } from '../topics/topics-page.tsx'
import { TransactionsPage } from '../transactions/transactions-page.tsx'
import { Empty, Page } from '../ui/states.tsx'

export interface Section {
  readonly path: string
  readonly label: string
  readonly icon: LucideIcon
  /** The shortcut key that opens the section when it is pressed after `g`. */
  readonly key: string
  /** @param name - The second segment of the address, or ''. */
  readonly page: (name: string, tab: string) => ReactNode
}

export const SECTIONS: readonly Section[] = [
  { path: '', label: 'Overview', icon: Gauge, key: 'o', page: () => <OverviewPage /> },
  { path: 'replication', label: 'Replication', icon: Grid3x3, key: 'r', page: () => <ReplicationPage /> },
  { path: 'balancer', label: 'Balancer', icon: Scale, key: 'b', page: () => <BalancerPage /> },
  {
    path: 'mirrors',
    label: 'Mirrors',
    icon: Copy,
    key: 'm',
    page: (name) => (name === '' ? <MirrorsPage /> : <MirrorPage name={name} />),
  },
  {
    path: 'topics',
    label: 'Topics',
    icon: Layers,
    key: 't',
    page: (name, tab) => (name === '' ? <TopicsPage /> : <TopicPage name={name} tab={tab} />),
  },
  {
    path: 'groups',
    label: 'Groups',
    icon: Users,
    key: 'g',
    page: (name) => (name === '' ? <GroupsPage /> : <GroupPage groupId={name} />),
  },
  {
    path: 'queues',
    label: 'Queues',
    icon: ListChecks,
    key: 'q',
    page: (name, tab) => {
      const place = parsePlace(tab)
      if (place !== null) return <JobPage key={tab} groupId={name} place={place} />
      return name === '' ? <QueuesPage /> : <QueuePage groupId={name} />
    },
  },
  { path: 'schedules', label: 'Schedules', icon: CalendarClock, key: 'e', page: () => <SchedulesPage /> },
  {
    path: 'schemas',
    label: 'Schemas',
    icon: Braces,
    key: 's',
    page: (name) => (name === '' ? <SchemasPage /> : <SubjectPage subject={name} />),
  },
  {
    path: 'transactions',
    label: 'Transactions',
    icon: ArrowLeftRight,
    key: 'x',
    page: () => <TransactionsPage />,
  },
  { path: 'keys', label: 'Keys', icon: Database, key: 'k', page: () => <KeysPage /> },
  { path: 'locks', label: 'Locks', icon: LockKeyhole, key: 'l', page: () => <LocksPage /> },
  { path: 'users', label: 'Users', icon: KeyRound, key: 'u', page: () => <UsersPage /> },
  { path: 'acls', label: 'ACLs', icon: ShieldCheck, key: 'a', page: () => <AclsPage /> },
  { path: 'quotas', label: 'Quotas', icon: SlidersHorizontal, key: 'c', page: () => <QuotasPage /> },
]

export function pageOf([first, name = '', tab = '']: readonly string[]): ReactNode {
  if (first === 'brokers' && /^\d+$/.test(name)) return <BrokerPage id={Number(name)} />
  return (
    SECTIONS.find(({ path }) => path === first)?.page(name, tab) ?? (
      <Page title="Page not found">
        <Empty title="There is no page at this address">
          <a href="#/">Go to the overview</a>
        </Empty>
      </Page>
    )
  )
}
