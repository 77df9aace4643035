/** Writes one record. */
import { Checkbox, Group, NativeSelect, Textarea, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import type { SchemaRegistry, SchemaVersion, TopicDescription } from '../../browser.ts'
import { codeOf, isDenied } from '../errors.ts'
import { FORMAT_NAMES } from '../schemas/format-names.ts'
import { READ, useSession } from '../session/session.ts'
import { ActionForm, type Run } from '../ui/action.tsx'
import { parseInteger } from '../ui/input.ts'
import { PairsInput, type Pair } from '../ui/pairs-input.tsx'
import { ErrorAlert } from '../ui/states.tsx'
import { checkSameTopic } from '../ui/unchanged.ts'
import { PartitionInput } from './partition-input.tsx'
import { encodePayload, ENCODINGS, type Encoding } from './payload.ts'

type Format = Encoding | 'schema'

const SEND_TIMEOUT_MS = 30_000
/** The registry's code for a cluster whose registry is unavailable, because a user's topic has the name of its own. */
const NOT_PERMITTED = 42205

export function ProduceForm({ topic }: { readonly topic: TopicDescription }): ReactNode {
  const { client, admin } = useSession()
  const [key, setKey] = useInputState('')
  const [chosenKeyFormat, setKeyFormat] = useInputState<Format | ''>('')
  const [value, setValue] = useInputState('')
  const [chosenValueFormat, setValueFormat] = useInputState<Format | ''>('')
  const [message, setMessage] = useInputState('')
  const [isTombstone, setTombstone] = useInputState(false)
  const [partition, setPartition] = useInputState('')
  const [headers, setHeaders] = useState<readonly Pair[]>([])
  const schemas = useQuery({
    queryKey: ['topic-schemas', topic.name],
    gcTime: 0,
    retry: false,
    refetchInterval: false,
    queryFn: async () => ({
      key: await findLatest(client.schemas(), `${topic.name}-key`),
      value: await findLatest(client.schemas(), `${topic.name}-value`),
    }),
  })
  const { key: keySchema = null, value: valueSchema = null } = schemas.data ?? {}
  const keyFormat = chosenKeyFormat || (keySchema === null ? 'text' : 'schema')
  const valueFormat = chosenValueFormat || (valueSchema === null ? 'text' : 'schema')
  const hasMessages = valueFormat === 'schema' && valueSchema?.type === 'PROTOBUF'

  const encode = async (name: 'key' | 'value', text: string, format: Format): Promise<Uint8Array> => {
    if (format !== 'schema') return encodePayload(name, text, format)
    const { subject, version } = schemas.data![name]!
    const options = {
      ...READ,
      subject,
      version,
      message: name === 'value' && hasMessages && message !== '' ? message : undefined,
    }
    const encodeJson = await client.schemas().jsonEncoder(options)
    try {
      return encodeJson(text)
    } catch (cause) {
      throw new Error((cause as Error).message.replace('the value', `the ${name}`), { cause })
    }
  }

  const run: Run = async (options) => {
    const record = {
      topic: topic.name,
      partition: partition === '' ? undefined : parseInteger('the partition', partition),
      key: key === '' ? null : await encode('key', key, keyFormat),
      value: isTombstone ? null : await encode('value', value, valueFormat),
      headers,
    }
    await checkSameTopic(admin, 'produce the record', topic, options)
    const producer = client.producer({
      mayCreateTopics: false,
      lineTimeoutMs: SEND_TIMEOUT_MS,
      deliveryTimeoutMs: SEND_TIMEOUT_MS,
    })
    try {
      const delivery = await producer.send(record, options)
      return `Wrote offset ${delivery.offset} of partition ${delivery.partition}`
    } finally {
      // Closing would still send a record whose dialog was cancelled.
      await producer.abort()
    }
  }

  return (
    <ActionForm submit="Produce" run={run} isDisabled={schemas.isPending}>
      {schemas.error !== null && (
        <ErrorAlert
          error={new Error(`Cannot tell whether the topic has schemas. ${schemas.error.message}`)}
        />
      )}
      <TextInput
        label="Key"
        description={describe(keySchema, keyFormat)}
        placeholder="No key"
        data-autofocus
        autoComplete="off"
        classNames={{ input: 'mono' }}
        value={key}
        onChange={setKey}
      />
      <Textarea
        label="Value"
        description={describe(valueSchema, valueFormat)}
        rows={8}
        resize="vertical"
        spellCheck={false}
        classNames={{ input: 'mono' }}
        disabled={isTombstone}
        value={value}
        onChange={setValue}
      />
      <Group grow>
        <NativeSelect
          label="Key format"
          data={formatsFor(keySchema)}
          value={keyFormat}
          onChange={setKeyFormat}
        />
        <NativeSelect
          label="Value format"
          data={formatsFor(valueSchema)}
          value={valueFormat}
          onChange={setValueFormat}
        />
        <PartitionInput
          label="Partition"
          count={topic.partitions.length}
          placeholder="Automatic"
          value={partition}
          onChange={setPartition}
        />
      </Group>
      {hasMessages && (
        <TextInput
          label="Message"
          placeholder="The first of the file"
          value={message}
          onChange={setMessage}
        />
      )}
      <Checkbox label="Send a tombstone (null value)" checked={isTombstone} onChange={setTombstone} />
      <PairsInput noun="Header" pairs={headers} onChange={setHeaders} />
    </ActionForm>
  )
}

/** Null also if the cluster has no registry, or the user may not see the subject. */
function findLatest(registry: SchemaRegistry, subject: string): Promise<SchemaVersion | null> {
  return registry.getVersion(subject, 'latest', READ).catch((error: unknown) => {
    const isAbsent = ['RESOURCE_NOT_FOUND', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error) ?? '')
    if (isAbsent || isDenied(error) || (error as { errorCode?: number }).errorCode === NOT_PERMITTED)
      return null
    throw error
  })
}

function formatsFor(schema: SchemaVersion | null): typeof ENCODINGS {
  return schema === null ? ENCODINGS : [{ value: 'schema', label: FORMAT_NAMES[schema.type] }, ...ENCODINGS]
}

function describe(schema: SchemaVersion | null, format: Format): string | undefined {
  if (schema === null) return undefined
  return format === 'schema'
    ? `JSON, which is encoded with version ${schema.version} of ${schema.subject}`
    : `Sent without a schema: consumers that expect ${schema.subject} cannot read it`
}
