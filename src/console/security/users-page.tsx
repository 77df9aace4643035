/** The users that have SCRAM credentials. */
import { Badge, PasswordInput, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { KeyRound, Plus, Trash2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { UserDescription } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { hrefOf } from '../route.ts'
import { Action, ActionForm, ConfirmForm } from '../ui/action.tsx'
import { DataTable, nameColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { onCluster } from '../session/permissions.ts'

const COLUMNS: readonly Column<UserDescription>[] = [
  nameColumn('User', ({ name }) => name),
  {
    title: 'Credentials',
    width: 'minmax(260px, 2fr)',
    cell: ({ credentials }) =>
      credentials.map(({ mechanism }) => (
        <Badge key={mechanism} color="gray">
          {mechanism}
        </Badge>
      )),
  },
  { title: 'Rights', cell: ({ name }) => <a href={hrefOf(['acls'], { q: `User:${name}` })}>Show ACLs</a> },
  { title: '', width: '84px', cell: ({ name }) => <UserActions name={name} /> },
]

export function UsersPage(): ReactNode {
  const { admin } = useSession()
  const query = useQuery({ queryKey: ['users'], queryFn: () => admin.listUsers(READ) })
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
              rows={users.filter(({ name }) => matches(name))}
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

function UserActions({ name }: { readonly name: string }): ReactNode {
  const { admin } = useSession()
  const remove = async (): Promise<string> => {
    await admin.deleteUser(name)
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
      <Action needs={[onCluster('ALTER')]} label={`Delete user ${name}`} icon={Trash2} look="icon">
        <ConfirmForm submit="Delete" run={remove}>
          The user can no longer sign in. Its ACLs and open connections remain.
        </ConfirmForm>
      </Action>
    </>
  )
}

function PasswordForm({ existing }: { readonly existing?: string }): ReactNode {
  const { admin } = useSession()
  const [name, setName] = useInputState(existing ?? '')
  const [password, setPassword] = useInputState('')
  const isNew = existing === undefined
  const run = async (): Promise<string> => {
    if (!isSecureContext)
      throw new Error('Cannot hash the password: browsers allow it only over HTTPS or on localhost')
    if (isNew && (await admin.listUsers()).some((user) => user.name === name))
      throw new Error(`Cannot create user ${name}: it already exists`)
    await admin.setUser(name, { password })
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
