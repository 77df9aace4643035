/** Shows one record in full. Its contents are rendered only as text nodes, never as HTML. */
import { ActionIcon, Group, SegmentedControl, Stack } from '@mantine/core'
import { Download } from 'lucide-react'
import { memo, useMemo, useState, type ReactNode } from 'react'
import type { ConsumerRecord, RecordHeader } from '../../browser.ts'
import { hrefOf } from '../route.ts'
import { DataTable, nameColumn } from '../ui/data-table.tsx'
import { formatBytes, formatTime, visible } from '../ui/format.ts'
import { Panel } from '../ui/states.tsx'
import { download } from './download.ts'
import { indentJson } from './json-tokens.ts'
import { detectEncoding, ENCODINGS, hexDump, previewOf, toText, type Encoding } from './payload.ts'
import { useDecoded } from './use-decoded.ts'

/** The maximum number of bytes shown, because laying out more text would stall the page. */
const SHOWN_BYTES_MAX = 64 * 1024
/** Beyond this many tokens, JSON is indented but not coloured. */
const COLORED_TOKENS_MAX = 5000

/** Memoized, because the live tail behind the drawer re-renders continually. */
export const RecordDetails = memo(function RecordDetails({
  record,
}: {
  readonly record: ConsumerRecord
}): ReactNode {
  const { topic, partition, offset, timestamp, key, value, headers } = record
  const fileName = `${topic}-${partition}-${offset}`
  const link = hrefOf(['topics', topic, 'records'], {
    from: 'offset',
    at: String(offset),
    partition: String(partition),
  })
  return (
    <Stack>
      <Group justify="space-between">
        <span className="dimmed">{formatTime(timestamp)}</span>
        <a href={link}>Link to this offset</a>
      </Group>
      <Payload title="Key" bytes={key} fileName={`${fileName}.key`} />
      <Payload title="Value" bytes={value} fileName={`${fileName}.value`} />
      <Panel title="Headers">
        <DataTable
          label="Headers"
          rows={headers.map((header, index) => ({ ...header, index }))}
          keyOf={({ index }) => index}
          maxHeight="300px"
          columns={[
            nameColumn<RecordHeader>('Name', (header) => header.key),
            {
              title: 'Value',
              width: 'minmax(200px, 4fr)',
              cell: (header) => <Preview bytes={header.value} />,
            },
          ]}
          empty={<pre className="payload dimmed">none</pre>}
        />
      </Panel>
    </Stack>
  )
})

export function Preview({ bytes }: { readonly bytes: Uint8Array | null }): ReactNode {
  const decoded = useDecoded(bytes)
  if (bytes === null || bytes.length === 0)
    return <i className="dimmed">{bytes === null ? 'null' : 'empty'}</i>
  const text = previewOf(decoded === null || decoded instanceof Error ? bytes : decoded.json)
  return (
    <bdi className="name mono" dir="ltr" title={text}>
      {text}
    </bdi>
  )
}

interface PayloadProps {
  readonly title: string
  readonly bytes: Uint8Array | null
  readonly fileName: string
}

function Payload({ title, bytes, fileName }: PayloadProps): ReactNode {
  const outcome = useDecoded(bytes)
  const decoded = outcome instanceof Error ? null : outcome
  const detected = useMemo(
    () => (decoded !== null ? 'json' : bytes === null ? 'text' : detectEncoding(bytes)),
    [bytes, decoded],
  )
  const [chosen, setChosen] = useState<Encoding | null>(null)
  if (bytes === null)
    return (
      <Panel title={title}>
        <pre className="payload dimmed">null</pre>
      </Panel>
    )
  const encoding = chosen ?? detected
  const shown = encoding === 'json' && decoded !== null ? decoded.json : bytes
  const label = `Download the ${title.toLowerCase()}`
  const aside = (
    <Group gap="xs">
      <span className="dimmed">
        {decoded !== null && `Schema ${decoded.id} · `}
        {formatBytes(bytes.length)}
      </span>
      <SegmentedControl
        size="xs"
        aria-label={`${title} format`}
        value={encoding}
        onChange={(value) => setChosen(value as Encoding)}
        data={ENCODINGS.map((one) => ({ ...one, disabled: one.value === 'json' && detected !== 'json' }))}
      />
      <ActionIcon
        variant="subtle"
        color="gray"
        aria-label={label}
        title={label}
        onClick={() => download(fileName, [new Uint8Array(bytes)])}
      >
        <Download size={15} />
      </ActionIcon>
    </Group>
  )
  return (
    <Panel title={title} aside={aside}>
      <pre className="payload mono" tabIndex={0}>
        {render(shown.subarray(0, SHOWN_BYTES_MAX), encoding)}
      </pre>
      {outcome instanceof Error && <div className="stale">{visible(outcome.message)}</div>}
      {shown.length > SHOWN_BYTES_MAX && (
        <div className="stale">
          Only the first {formatBytes(SHOWN_BYTES_MAX)} are shown. Download it to see the rest.
        </div>
      )}
    </Panel>
  )
}

function render(bytes: Uint8Array, encoding: Encoding): ReactNode {
  if (encoding === 'hex') return hexDump(bytes)
  if (encoding === 'text') return visible(toText(bytes), true)
  const tokens = indentJson(toText(bytes))
  if (tokens.length > COLORED_TOKENS_MAX) return visible(tokens.map(({ text }) => text).join(''), true)
  return tokens.map(({ kind, text }, index) => (
    <span key={index} data-token={kind}>
      {visible(text, true)}
    </span>
  ))
}
