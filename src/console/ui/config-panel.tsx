/** The settings of a topic or broker, with overrides first. */
import { Badge, Checkbox, Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { Pencil } from 'lucide-react'
import type { ReactNode } from 'react'
import type { ConfigEntry, ConfigResource, ConfigSource } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ActionForm, type Run } from './action.tsx'
import { DataTable, nameColumn, type Column } from './data-table.tsx'
import { FilterInput, useFilter } from './filter-input.tsx'
import { formatBytes, formatDuration } from './format.ts'
import { settingValueOf } from './input.ts'
import { checkSameTopic } from './unchanged.ts'
import { Empty, Loaded } from './states.tsx'
import { Name } from './text.tsx'
import { onCluster, onTopic } from '../session/permissions.ts'

const SOURCES: Readonly<Record<ConfigSource, string>> = {
  topic: 'Topic',
  group: 'Group',
  broker: 'Broker',
  'cluster-default': 'Cluster',
  static: 'Startup',
  default: 'Default',
  other: 'Other',
}

/** The settings that all brokers must share. Editing one on a broker's page changes the cluster's default. */
const CLUSTER_WIDE = /^(balancer\.(?!exclude$)|min\.insync\.replicas)/

interface Props {
  readonly resource: ConfigResource
  readonly topicId?: string | null
}

export function ConfigPanel({ resource, ...topic }: Props): ReactNode {
  const { admin } = useSession()
  const matches = useFilter()
  const query = useQuery({
    queryKey: ['configs', resource],
    queryFn: async () => {
      const [described] = await admin.describeConfigs([resource], { ...READ, includeDocumentation: true })
      const keyOf = ({ source, name }: ConfigEntry): string => `${Number(source === 'default')}${name}`
      return described!.configs.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
    },
  })
  const need =
    resource.type === 'topic' ? onTopic('ALTER_CONFIGS', resource.name) : onCluster('ALTER_CONFIGS')
  const columns: Column<ConfigEntry>[] = [
    nameColumn('Setting', ({ name }) => name),
    { title: 'Value', width: 'minmax(200px, 2fr)', cell: (entry) => <Value entry={entry} /> },
    {
      title: 'Source',
      width: '100px',
      cell: ({ source }) =>
        source === 'default' ? <span className="dimmed">Default</span> : <Badge>{SOURCES[source]}</Badge>,
    },
    {
      title: '',
      width: '48px',
      cell: (entry) =>
        !entry.isReadOnly && (
          <Action needs={[need]} label={`Edit ${entry.name}`} icon={Pencil} look="icon">
            <EditForm resource={resource} {...topic} entry={entry} />
          </Action>
        ),
    },
  ]
  return (
    <div className="panel">
      <div className="toolbar">
        <FilterInput label="Filter settings" />
      </div>
      <Loaded query={query}>
        {(entries) => (
          <DataTable
            label="Settings"
            rows={entries.filter(({ name }) => matches(name))}
            columns={columns}
            keyOf={({ name }) => name}
            maxHeight={`max(320px, 100vh - ${resource.type === 'topic' ? 310 : 160}px)`}
            empty={<Empty title="No setting matches the filter" />}
          />
        )}
      </Loaded>
    </div>
  )
}

function Value({ entry: { name, value, isSensitive } }: { readonly entry: ConfigEntry }): ReactNode {
  if (value === null || value === '')
    return <span className="dimmed">{isSensitive ? 'Hidden' : 'Not set'}</span>
  const number = Number(value)
  const format = name.endsWith('.ms') ? formatDuration : name.endsWith('.bytes') ? formatBytes : null
  return (
    <>
      <span className="mono name">
        <Name text={value} />
      </span>
      {number >= 1000 && Number.isSafeInteger(number) && <span className="dimmed">{format?.(number)}</span>}
    </>
  )
}

function EditForm({ resource, topicId, entry }: Props & { readonly entry: ConfigEntry }): ReactNode {
  const { admin } = useSession()
  const [value, setValue] = useInputState(entry.value ?? '')
  const [isRemoved, setRemoved] = useInputState(false)
  const isClusterWide = resource.type === 'broker' && CLUSTER_WIDE.test(entry.name)
  const run: Run = async (options) => {
    if (topicId !== undefined)
      await checkSameTopic(admin, 'change the setting', { ...resource, topicId }, options)
    const set = { [entry.name]: isRemoved ? null : settingValueOf(entry.name, value) }
    await admin.alterConfigs([{ ...resource, ...(isClusterWide && { name: '' }), set }], options)
    return `Changed ${entry.name}`
  }
  return (
    <ActionForm
      submit="Save"
      run={run}
      isDisabled={!isRemoved && !entry.isSensitive && value === (entry.value ?? '')}
    >
      <Text size="sm" c="dimmed">
        {entry.documentation}
        {isClusterWide && ' This changes it for all brokers.'}
      </Text>
      <TextInput
        label="Value"
        type={entry.isSensitive ? 'password' : 'text'}
        data-autofocus
        autoComplete="off"
        disabled={isRemoved}
        value={value}
        onChange={setValue}
      />
      {entry.source === (isClusterWide ? 'cluster-default' : resource.type) && (
        <Checkbox label="Remove the override and use the default" checked={isRemoved} onChange={setRemoved} />
      )}
    </ActionForm>
  )
}
