/** The quotas of users, client IDs and addresses. */
import { useQuery } from '@tanstack/react-query'
import { Gauge, Pencil, Plus, Trash2 } from 'lucide-react'
import type { ReactNode } from 'react'
import type { QuotaDescription } from '../../browser.ts'
import { onCluster } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, numberColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { formatBytes } from '../ui/format.ts'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { describeEntity, limitsOf, QuotaForm } from './quota-form.tsx'

const NEEDS = [onCluster('ALTER_CONFIGS')]

const formatRate = (rate: number | null): string => `${formatBytes(rate)}${rate === null ? '' : '/s'}`

const COLUMNS: readonly Column<QuotaDescription>[] = [
  entityColumn('User', 'user'),
  entityColumn('Client ID', 'clientId'),
  numberColumn('Produce', ({ producerByteRate }) => producerByteRate, formatRate),
  numberColumn('Consume', ({ consumerByteRate }) => consumerByteRate, formatRate),
  numberColumn(
    'Request time',
    ({ requestPercentage }) => requestPercentage,
    (percent) => (percent === null ? '–' : `${percent}%`),
  ),
]

/** A column for a rare limit appears only if a quota has it. */
function columnsOf(quotas: readonly QuotaDescription[]): Column<QuotaDescription>[] {
  const rare = (
    title: string,
    name: 'controllerMutationRate' | 'connectionCreationRate',
  ): Column<QuotaDescription>[] =>
    quotas.some((quota) => name in quota)
      ? [
          numberColumn(
            title,
            (quota) => quota[name] ?? null,
            (rate) => (rate === null ? '–' : `${rate}/s`),
          ),
        ]
      : []
  return [
    ...COLUMNS,
    ...rare('Mutations', 'controllerMutationRate'),
    ...(quotas.some(({ ip }) => ip !== undefined) ? [entityColumn('Address', 'ip')] : []),
    ...rare('Connections', 'connectionCreationRate'),
    { title: '', width: '84px', cell: (quota) => <QuotaActions quota={quota} /> },
  ]
}

export function QuotasPage(): ReactNode {
  const { admin } = useSession()
  const query = useQuery({
    queryKey: ['quotas'],
    queryFn: async () =>
      (await Promise.all([admin.describeQuotas({}, READ), admin.describeIpQuotas(READ)])).flat(),
  })
  const matches = useFilter()
  const actions = (
    <>
      <FilterInput label="Filter users or client IDs" />
      <Action label="Set quota" icon={Plus} look="primary" needs={NEEDS}>
        <QuotaForm />
      </Action>
    </>
  )
  return (
    <Page title="Quotas" actions={actions}>
      <div className="panel">
        <Loaded query={query}>
          {(quotas) => (
            <DataTable
              label="Quotas"
              rows={quotas.filter(({ user, clientId, ip }) => matches(user ?? '', clientId ?? '', ip ?? ''))}
              columns={columnsOf(quotas)}
              keyOf={({ user, clientId, ip }) => JSON.stringify({ user, clientId, ip })}
              empty={
                <Empty icon={Gauge} title="No quotas to show">
                  A quota limits the throughput of a user or client ID on each broker.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function QuotaActions({ quota }: { readonly quota: QuotaDescription }): ReactNode {
  const { admin } = useSession()
  const { user, clientId, ip } = quota
  const name = describeEntity(quota)
  const remove: Run = async (options) => {
    const limits = Object.fromEntries(limitsOf(quota).map((limit) => [limit, null]))
    await admin.alterQuotas({ user, clientId, ip }, limits, options)
    return `Deleted the quota of ${name}`
  }
  return (
    <>
      <Action label={`Edit the quota of ${name}`} icon={Pencil} look="icon" needs={NEEDS}>
        <QuotaForm existing={quota} />
      </Action>
      <Action label={`Delete the quota of ${name}`} icon={Trash2} look="icon" needs={NEEDS}>
        <ConfirmForm submit="Delete" run={remove}>
          A less specific quota applies instead, if there is one.
        </ConfirmForm>
      </Action>
    </>
  )
}

function entityColumn(title: string, field: 'user' | 'clientId' | 'ip'): Column<QuotaDescription> {
  return {
    title,
    width: 'minmax(140px, 2fr)',
    cell: ({ [field]: name }) =>
      typeof name === 'string' ? (
        <Name text={name} />
      ) : (
        <i className="dimmed">{name === null ? 'default' : 'any'}</i>
      ),
    sortBy: (quota) => quota[field] ?? '',
  }
}
