/** Locks with their holders and waiters, and the leases behind them. */
import { Badge, TextInput } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import { Ban, Search } from 'lucide-react'
import type { ReactNode } from 'react'
import type { Client, LeaseDescription, LockClaim } from '../../browser.ts'
import { useParameter } from '../route.ts'
import { READ, TOKEN_USER, useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { formatDuration } from '../ui/format.ts'
import { Empty, Loaded, Page, Panel } from '../ui/states.tsx'
import { onCluster, onTopic } from '../session/permissions.ts'

interface ClaimRow extends LockClaim {
  readonly name: string
  /** The position in the lock's queue: 0 for the holder, then 1 for the first waiter. */
  readonly position: number
  /** Undefined if the lease belongs to a user whose leases the current user may not list. */
  readonly lease: LeaseDescription | undefined
}

const TABLE_HEIGHT = '36vh'

const duration = (ms: number | null): string => (ms === null ? '–' : formatDuration(ms))

const CLAIM_COLUMNS: readonly Column<ClaimRow>[] = [
  nameColumn('Lock', ({ name }) => name),
  {
    title: 'Role',
    width: '120px',
    cell: ({ position }) => (
      <Badge color={position === 0 ? 'green' : 'gray'}>
        {position === 0 ? 'Holder' : `Waiter ${position}`}
      </Badge>
    ),
    sortBy: ({ position }) => position,
  },
  nameColumn('Value', ({ value }) => value),
  nameColumn('Client', ({ lease }) => lease?.clientId ?? ''),
  { ...numberColumn<ClaimRow>('Token', ({ token }) => token, String), width: '140px' },
  { ...numberColumn<ClaimRow>('Lease', ({ leaseId }) => leaseId, String), width: '140px' },
  numberColumn('Remaining', ({ lease }) => lease?.remainingMs ?? null, duration),
]

const LEASE_COLUMNS: readonly Column<LeaseDescription>[] = [
  { title: 'Lease', width: '140px', cell: ({ id }) => String(id), sortBy: ({ id }) => id },
  nameColumn('User', ({ user }) => user),
  nameColumn('Client', ({ clientId }) => clientId),
  nameColumn('Host', ({ clientHost }) => clientHost),
  numberColumn('Keys', ({ keyCount }) => keyCount),
  numberColumn('TTL', ({ ttlMs }) => ttlMs, duration),
  numberColumn('Remaining', ({ remainingMs }) => remainingMs, duration),
]

export function LocksPage(): ReactNode {
  const { client } = useSession()
  const [prefix, setPrefix] = useParameter('prefix')
  const leases = useQuery({ queryKey: ['leases'], queryFn: () => client.keys().listLeases(READ) })
  const locks = useQuery({ queryKey: ['locks', prefix], queryFn: () => readClaims(client, prefix) })
  const leaseById = new Map(leases.data?.map((lease) => [lease.id, lease]))
  const revoke = (lease: LeaseDescription): ReactNode => (
    <Revoke {...lease} claim={locks.data?.find(({ leaseId }) => leaseId === lease.id)} />
  )
  // The prefix is sent to the broker instead of filtering locally, because a user may be allowed to read only some locks.
  const actions = (
    <TextInput
      type="search"
      aria-label="Lock name prefix"
      placeholder="Lock name prefix"
      w={250}
      leftSection={<Search size={15} />}
      value={prefix}
      onChange={(event) => setPrefix(event.target.value)}
    />
  )
  return (
    <Page title="Locks" actions={actions}>
      <Panel title="Holders and waiters">
        <Loaded query={locks} remedy="If you may read only some locks, type their prefix">
          {(claims) => (
            <DataTable
              label="Holders and waiters"
              rows={claims.map((claim) => ({ ...claim, lease: leaseById.get(claim.leaseId) }))}
              columns={CLAIM_COLUMNS}
              keyOf={({ token }) => token}
              maxHeight={TABLE_HEIGHT}
              empty={
                <Empty title="No lock is held">
                  A lock or an election appears here while it has a holder.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Panel>
      <Panel title="Leases">
        <Loaded query={leases}>
          {(rows) => (
            <DataTable
              label="Leases"
              rows={rows}
              columns={[...LEASE_COLUMNS, { title: '', width: '48px', cell: revoke }]}
              keyOf={({ id }) => id}
              maxHeight={TABLE_HEIGHT}
              empty={
                <Empty title="No leases to show">
                  Each lock holder, waiter and service member has a lease.
                </Empty>
              }
            />
          )}
        </Loaded>
      </Panel>
    </Page>
  )
}

function Revoke({
  id,
  user: owner,
  claim,
}: LeaseDescription & { readonly claim: Omit<ClaimRow, 'lease'> | undefined }): ReactNode {
  const { client, user } = useSession()
  // Assume that a user who signed in with a token or certificate may own any lease, because the page does not know that user's name.
  const mayOwn = user === null || user === TOKEN_USER || user === owner
  const run: Run = async (options) =>
    (await client.keys().revokeLease(id, options)) ? `Revoked lease ${id}` : `Lease ${id} had already ended`
  return (
    <Action
      needs={[onTopic('WRITE'), ...(mayOwn ? [] : [onCluster('ALTER')])]}
      label={`Revoke lease ${id}`}
      detail={
        claim === undefined ? null : `${claim.position === 0 ? 'holder of' : 'waiter for'} lock ${claim.name}`
      }
      icon={Ban}
      look="icon"
    >
      <ConfirmForm submit="Revoke" run={run}>
        This deletes the keys of the lease. If it holds a lock, the next waiter gets it before the holder
        hears of that.
      </ConfirmForm>
    </Action>
  )
}

async function readClaims(client: Client, prefix: string): Promise<Omit<ClaimRow, 'lease'>[]> {
  const locks = await client.keys().listLocks(prefix, READ)
  return locks.flatMap(({ name, holder, waiters }) =>
    [holder, ...waiters].map((claim, position) => ({ ...claim, name, position })),
  )
}
