/** The key store: keys by prefix, with their values and leases. */
import { Group, NativeSelect, Textarea, TextInput } from '@mantine/core'
import { useDebouncedValue, useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { Pencil, Plus, Search, Trash2 } from 'lucide-react'
import { useState, type ReactNode } from 'react'
import type { KeyEntry } from '../../browser.ts'
import { encodePayload, ENCODINGS, toEditable, type Encoding } from '../records/payload.ts'
import { Preview } from '../records/record-details.tsx'
import { useParameter } from '../route.ts'
import { resourceOfKey } from '../../inspection/access.ts'
import { onTopic, type Need } from '../session/permissions.ts'
import { READ, useSession } from '../session/session.ts'
import { Action, ActionForm, ConfirmForm, type Run } from '../ui/action.tsx'
import { DataTable, nameColumn, numberColumn, type Column } from '../ui/data-table.tsx'
import { formatBytes, formatDuration } from '../ui/format.ts'
import { Empty, Loaded, Page } from '../ui/states.tsx'

type Entry = KeyEntry<Uint8Array>

/** The refresh interval. It is long, because each refresh reads every value under the prefix. */
const REFRESH_MS = 10_000
const TYPING_PAUSE_MS = 250

const needsOf = (key: string): Need[] => [onTopic('WRITE', resourceOfKey(key))]

const COLUMNS: readonly Column<Entry>[] = [
  { ...nameColumn<Entry>('Key', ({ key }) => key), width: 'minmax(200px, 3fr)' },
  { title: 'Value', width: 'minmax(200px, 4fr)', cell: ({ value }) => <Preview bytes={value} /> },
  numberColumn('Size', ({ value }) => value.length, formatBytes),
  { ...numberColumn<Entry>('Revision', ({ revision }) => revision, String), width: '140px' },
  {
    ...numberColumn<Entry>(
      'Lease',
      ({ leaseId }) => leaseId,
      (id) => String(id ?? '–'),
    ),
    width: '140px',
  },
  numberColumn(
    'TTL',
    ({ ttlMs }) => ttlMs ?? null,
    (ms) => (ms === null ? '–' : formatDuration(ms)),
  ),
  { title: '', width: '88px', cell: (entry) => <RowActions entry={entry} /> },
]

export function KeysPage(): ReactNode {
  const { client } = useSession()
  const [typed, setPrefix] = useParameter('prefix')
  const [prefix] = useDebouncedValue(typed, TYPING_PAUSE_MS)
  const query = useQuery({
    queryKey: ['keys', prefix],
    queryFn: () => client.keys().list(prefix, READ),
    refetchInterval: REFRESH_MS,
  })
  // The prefix is sent to the broker instead of filtering locally, because a user may be allowed to read only some keys.
  const actions = (
    <>
      <TextInput
        type="search"
        aria-label="Key prefix"
        placeholder="Key prefix"
        w={250}
        leftSection={<Search size={15} />}
        value={typed}
        onChange={(event) => setPrefix(event.target.value)}
      />
      <Action needs={needsOf(prefix)} label="Create key" icon={Plus} look="primary" isWide>
        <KeyForm entry={null} />
      </Action>
    </>
  )
  return (
    <Page title="Keys" actions={actions}>
      <div className="panel">
        <Loaded query={query} remedy="If you may read only some keys, type their prefix">
          {({ entries }) => (
            <DataTable
              label="Keys"
              rows={entries}
              columns={COLUMNS}
              keyOf={({ key }) => key}
              empty={
                <Empty title={prefix === '' ? 'No keys yet' : 'No key has this prefix'}>
                  Applications keep small, consistent state here with <code>client.keys()</code>.
                </Empty>
              }
            />
          )}
        </Loaded>
      </div>
    </Page>
  )
}

function RowActions({ entry }: { readonly entry: Entry }): ReactNode {
  return (
    <Group gap={4} wrap="nowrap" justify="flex-end" w="100%">
      {/* A key with a lease cannot be edited, because a put would detach it from the lease and make it permanent. */}
      {entry.leaseId === null && (
        <Action needs={needsOf(entry.key)} label={`Edit ${entry.key}`} icon={Pencil} look="icon" isWide>
          <KeyForm entry={entry} />
        </Action>
      )}
      <Action needs={needsOf(entry.key)} label={`Delete ${entry.key}`} icon={Trash2} look="icon">
        <DeleteForm entry={entry} />
      </Action>
    </Group>
  )
}

function KeyForm({ entry }: { readonly entry: Entry | null }): ReactNode {
  const [shown] = useState(() => toEditable(entry?.value ?? new Uint8Array(0)))
  const [key, setKey] = useInputState(entry?.key ?? '')
  const [value, setValue] = useInputState(shown.text)
  const [encoding, setEncoding] = useInputState<Encoding>(shown.encoding)
  const change = useChange(entry)
  const run: Run = async (options) => {
    await change(key, encodePayload('value', value, encoding, 'save the key'), options)
    return `Saved ${key}`
  }
  return (
    <ActionForm submit="Save" run={run}>
      <TextInput
        label="Key"
        required
        data-autofocus
        readOnly={entry !== null}
        classNames={{ input: 'mono' }}
        value={key}
        onChange={setKey}
      />
      <Textarea
        label="Value"
        description={
          entry?.ttlMs !== undefined &&
          `The key keeps its TTL of ${formatDuration(entry.ttlMs)}, which starts again.`
        }
        rows={8}
        resize="vertical"
        spellCheck={false}
        classNames={{ input: 'mono' }}
        value={value}
        onChange={setValue}
      />
      <NativeSelect label="Format" data={ENCODINGS} value={encoding} onChange={setEncoding} />
    </ActionForm>
  )
}

function DeleteForm({ entry }: { readonly entry: Entry }): ReactNode {
  const change = useChange(entry)
  const run: Run = async (options) => {
    await change(entry.key, null, options)
    return `Deleted ${entry.key}`
  }
  return (
    <ConfirmForm submit="Delete" run={run}>
      This deletes the key and its value. Its watchers see the deletion.
    </ConfirmForm>
  )
}

/** Returns a function that changes a key only if it is unchanged since the dialog opened. A null value deletes the key. */
function useChange(
  entry: Entry | null,
): (key: string, value: Uint8Array | null, options: Parameters<Run>[0]) => Promise<void> {
  const { client } = useSession()
  const { revision = 0, ttlMs } = entry ?? {}
  return async (key, value, options) => {
    const { succeeded } = await client
      .keys()
      .compareAndSet(
        [{ key, revision }],
        [value === null ? { key, delete: true } : { key, value, ttlMs }],
        options,
      )
    if (succeeded) return
    throw new Error(
      revision === 0
        ? `Cannot create ${key}: it exists already`
        : `Cannot change ${key}: it has changed since this dialog opened. Close it, and try again`,
    )
  }
}
