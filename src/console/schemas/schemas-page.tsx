/** The list of subjects. */
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { SchemaVersion } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { DataTable, nameColumn, type Column } from '../ui/data-table.tsx'
import { FilterInput, useFilter } from '../ui/filter-input.tsx'
import { Empty, Loaded, Page } from '../ui/states.tsx'
import { FORMAT_NAMES } from './format-names.ts'
import { RegisterAction } from './register-action.tsx'

/** The refresh interval of a row. It is long, because each visible row makes its own request. */
const ROW_REFRESH_MS = 15_000

const COLUMNS: readonly Column<string>[] = [
  { ...nameColumn<string>('Subject', (subject) => subject, 'schemas'), width: 'minmax(200px, 4fr)' },
  {
    title: 'Format',
    cell: (subject) => (
      <Latest
        subject={subject}
        show={({ type, unchecked }) => FORMAT_NAMES[type] + (unchecked === undefined ? '' : ', unchecked')}
      />
    ),
  },
  {
    title: 'Latest version',
    isNumeric: true,
    cell: (subject) => <Latest subject={subject} show={({ version }) => version} />,
  },
  { title: 'ID', isNumeric: true, cell: (subject) => <Latest subject={subject} show={({ id }) => id} /> },
]

export function SchemasPage(): ReactNode {
  const { client } = useSession()
  const query = useQuery({ queryKey: ['subjects'], queryFn: () => client.schemas().listSubjects(READ) })
  const matches = useFilter()
  return (
    <Page
      title="Schemas"
      actions={
        <>
          <FilterInput label="Filter subjects" />
          <RegisterAction subject={null} />
        </>
      }
    >
      <div className="panel">
        <Loaded query={query}>
          {(subjects) => (
            <DataTable
              label="Subjects"
              rows={subjects.filter((subject) => matches(subject))}
              columns={COLUMNS}
              keyOf={(subject) => subject}
              empty={
                subjects.length > 0 ? (
                  <Empty title="No subject matches the filter" />
                ) : (
                  <Empty title="No schemas yet">
                    Point a serializer at this broker&apos;s address, or run{' '}
                    <code>millrace schema register</code>.
                  </Empty>
                )
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function Latest({
  subject,
  show,
}: {
  readonly subject: string
  readonly show: (latest: SchemaVersion) => ReactNode
}): ReactNode {
  const { client } = useSession()
  const { data } = useQuery({
    queryKey: ['latest-schema', subject],
    queryFn: () => client.schemas().getVersion(subject, 'latest', READ),
    refetchInterval: ROW_REFRESH_MS,
  })
  return data === undefined ? null : show(data)
}
