/** The access control list. */
import { Badge, Button } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Plus, ShieldCheck, Trash2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { AclBinding } from '../../browser.ts'
import { useParameter } from '../route.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { AclForm } from './acl-form.tsx'
import { onCluster } from '../session/permissions.ts'

type Acl = Required<AclBinding>

const COLUMNS: readonly Column<Acl>[] = [
  nameColumn('Principal', ({ principal }) => principal),
  {
    title: 'Permission',
    width: '100px',
    cell: ({ permission }) => <Badge color={permission === 'ALLOW' ? 'green' : 'red'}>{permission}</Badge>,
    sortBy: ({ permission }) => permission,
  },
  nameColumn('Operation', ({ operation }) => operation),
  nameColumn('Resource type', ({ resourceType }) => resourceType),
  nameColumn('Resource name', ({ resourceName }) => resourceName),
  { title: 'Pattern', width: '100px', cell: ({ patternType }) => patternType },
  { ...nameColumn('Host', ({ host }) => host), width: 'minmax(90px, 1fr)' },
  { title: '', width: '48px', cell: (acl) => <DeleteAcl acl={acl} /> },
]

export function AclsPage(): ReactNode {
  const { admin } = useSession()
  const query = useQuery({
    queryKey: ['acls'],
    queryFn: async () => (await admin.describeAcls({}, READ)).sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)),
  })
  const matches = useFilter()
  const [user, setUser] = useParameter('user')
  const applies = (principal: string): boolean =>
    user === '' || [`User:${user}`, 'User:*'].includes(principal)
  const actions = query.data && (
    <>
      <FilterInput label="Filter principals or resources" />
      <Action needs={[onCluster('ALTER')]} label="Create ACL" icon={Plus} look="primary">
        <AclForm />
      </Action>
    </>
  )
  return (
    <Page title="ACLs" actions={actions}>
      <div className="panel">
        {user !== '' && (
          <div className="toolbar">
            <Name text={`The rules that apply to ${user}`} />
            <Button size="compact-xs" variant="default" onClick={() => setUser('')}>
              Show all
            </Button>
          </div>
        )}
        <Loaded query={query}>
          {(acls) => (
            <DataTable
              label="ACLs"
              rows={acls.filter(
                ({ principal, resourceName }) => applies(principal) && matches(principal, resourceName),
              )}
              columns={COLUMNS}
              keyOf={keyOf}
              empty={
                <Empty icon={ShieldCheck} title="No ACLs to show">
                  Super users need none. An ACL gives another user access to a resource.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function DeleteAcl({ acl }: { readonly acl: Acl }): ReactNode {
  const { admin } = useSession()
  const { principal, permission, operation, resourceType, resourceName, patternType } = acl
  const run: Run = async (options) => {
    const deleted = await admin.deleteAcls([acl], options)
    return deleted.length > 0 ? 'Deleted the ACL' : 'The ACL was already deleted'
  }
  return (
    <Action needs={[onCluster('ALTER')]} label="Delete ACL" icon={Trash2} look="icon">
      <ConfirmForm
        submit="Delete"
        run={run}
      >{`This deletes the rule ${permission} ${principal} to ${operation} on ${resourceType} ${resourceName} (${patternType}).`}</ConfirmForm>
    </Action>
  )
}

function keyOf({
  principal,
  resourceType,
  resourceName,
  patternType,
  operation,
  permission,
  host,
}: Acl): string {
  return JSON.stringify([principal, resourceType, resourceName, patternType, operation, permission, host])
}
