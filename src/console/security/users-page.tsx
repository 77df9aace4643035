/** The users that have SCRAM credentials, and those that the brokers' settings name. */
import { Badge, PasswordInput, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { KeyRound, Plus, Trash2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { UserDescription } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { hrefOf } from '../route.ts'
import { Action, ActionForm, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { listReservedUsers } from '../../inspection/access.ts'
import { findNameMistake } from '../../inspection/typing-mistakes.ts'
import { onCluster, useMay } from '../session/permissions.ts'

const COLUMNS: readonly Column<UserDescription>[] = [
  nameColumn('User', ({ name }) => name),
  {
    title: 'Credentials',
    width: 'minmax(260px, 2fr)',
    cell: ({ credentials }) =>
      credentials.length === 0 ? (
        <span className="dimmed">Named in the brokers' settings</span>
      ) : (
        credentials.map(({ mechanism }) => (
          <Badge key={mechanism} color="gray">
            {mechanism}
          </Badge>
        ))
      ),
  },
  { title: 'Rights', cell: ({ name }) => <a href={hrefOf(['acls'], { user: name })}>Show ACLs</a> },
  { title: '', width: '84px', cell: (user) => <UserActions {...user} /> },
]

export function UsersPage(): ReactNode {
  const { admin } = useSession()
  const query = useQuery({ queryKey: ['users'], queryFn: () => admin.listUsers(READ) })
  // It is read once, because each request is audited.
  const { data: configured = [] } = useQuery({
    queryKey: ['configured-users'],
    queryFn: () => listReservedUsers(admin, READ),
    enabled: useMay([onCluster('ALTER')]),
    staleTime: 'static',
    refetchInterval: false,
  })
  const withConfigured = (users: readonly UserDescription[]): UserDescription[] => [
    ...configured
      .filter((name) => !users.some((user) => user.name === name))
      .map((name) => ({ name, credentials: [] })),
    ...users,
  ]
  const matches = useFilter()
  const actions = (
    <>
      <FilterInput label="Filter users" />
      <Action needs={[onCluster('ALTER')]} label="Create user" icon={Plus} look="primary">
        <PasswordForm />
      </Action>
    </>
  )
  return (
    <Page title="Users" actions={actions}>
      <div className="panel">
        <Loaded query={query}>
          {(users) => (
            <DataTable
              label="Users"
              rows={withConfigured(users).filter(({ name }) => matches(name))}
              columns={COLUMNS}
              keyOf={({ name }) => name}
              empty={
                <Empty icon={KeyRound} title="No users to show">
                  Users with a stored password appear here. They can sign in on a SASL listener.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function UserActions({ name, credentials }: UserDescription): ReactNode {
  const { admin } = useSession()
  const remove: Run = async (options) => {
    await admin.deleteUser(name, options)
    return `Deleted user ${name}`
  }
  return (
    <>
      <Action
        needs={[onCluster('ALTER')]}
        label={`Change the password of ${name}`}
        icon={KeyRound}
        look="icon"
      >
        <PasswordForm existing={name} />
      </Action>
      {credentials.length > 0 && (
        <Action needs={[onCluster('ALTER')]} label={`Delete user ${name}`} icon={Trash2} look="icon">
          <ConfirmForm submit="Delete" run={remove}>
            The user can no longer sign in, and loses its connections. Its ACLs remain.
          </ConfirmForm>
        </Action>
      )}
    </>
  )
}

function PasswordForm({ existing }: { readonly existing?: string }): ReactNode {
  const { admin } = useSession()
  const [name, setName] = useInputState(existing ?? '')
  const [password, setPassword] = useInputState('')
  const isNew = existing === undefined
  const run: Run = async (options) => {
    if (!isSecureContext)
      throw new Error('Cannot hash the password: browsers allow it only over HTTPS or on localhost')
    const mistake = isNew ? findNameMistake(name) : null
    if (mistake !== null) throw new Error(`Cannot create the user: ${mistake}`)
    const stored = (await admin.listUsers(options)).map((user) => user.name)
    const exists = stored.includes(name) || (await listReservedUsers(admin, options)).includes(name)
    if (isNew && exists) throw new Error(`Cannot create user ${name}: it already exists`)
    if (!isNew && !exists)
      throw new Error(`Cannot change the password of ${name}: the user was deleted meanwhile`)
    await admin.setUser(name, { ...options, password })
    return isNew ? `Created user ${name}` : `Changed the password of ${name}`
  }
  return (
    <ActionForm submit={isNew ? 'Create' : 'Save'} run={run}>
      {isNew && (
        <TextInput label="Name" required data-autofocus autoComplete="off" value={name} onChange={setName} />
      )}
      <PasswordInput
        label="Password"
        description="It is hashed in this browser and never sent."
        required
        autoComplete="new-password"
        value={password}
        onChange={setPassword}
      />
    </ActionForm>
  )
}
