/** Writes one record. */
import { Checkbox, Group, NativeSelect, Textarea, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useState } from 'react'
import type { ReactNode } from 'react'
import type { TopicDescription } from '../../browser.ts'
import { useSession } from '../session/session.ts'
import { ActionForm } from '../ui/action.tsx'
import { parseInteger } from '../ui/input.ts'
import { PairsInput } from '../ui/pairs-input.tsx'
import type { Pair } from '../ui/pairs-input.tsx'
import { PartitionInput } from './partition-input.tsx'
import { encodePayload, ENCODINGS } from './payload.ts'
import type { Encoding } from './payload.ts'

const SEND_TIMEOUT_MS = 30_000

export function ProduceForm({ topic }: { readonly topic: TopicDescription }): ReactNode {
  const { client } = useSession()
  const [key, setKey] = useInputState('')
  const [keyEncoding, setKeyEncoding] = useInputState<Encoding>('text')
  const [value, setValue] = useInputState('')
  const [valueEncoding, setValueEncoding] = useInputState<Encoding>('text')
  const [isTombstone, setTombstone] = useInputState(false)
  const [partition, setPartition] = useInputState('')
  const [headers, setHeaders] = useState<readonly Pair[]>([])

  const run = async (): Promise<string> => {
    const record = {
      topic: topic.name,
      partition: partition === '' ? undefined : parseInteger('the partition', partition),
      key: key === '' ? null : encodePayload('key', key, keyEncoding),
      value: isTombstone ? null : encodePayload('value', value, valueEncoding),
      headers,
    }
    const producer = client.producer({
      mayCreateTopics: false,
      lineTimeoutMs: SEND_TIMEOUT_MS,
      deliveryTimeoutMs: SEND_TIMEOUT_MS,
    })
    try {
      const delivery = await producer.send(record)
      return `Wrote offset ${delivery.offset} of partition ${delivery.partition}`
    } finally {
      await producer.close()
    }
  }

  return (
    <ActionForm submit="Produce" run={run}>
      <TextInput
        label="Key"
        placeholder="No key"
        data-autofocus
        autoComplete="off"
        classNames={{ input: 'mono' }}
        value={key}
        onChange={setKey}
      />
      <Textarea
        label="Value"
        rows={8}
        resize="vertical"
        spellCheck={false}
        classNames={{ input: 'mono' }}
        disabled={isTombstone}
        value={value}
        onChange={setValue}
      />
      <Group grow>
        <NativeSelect label="Key format" data={ENCODINGS} value={keyEncoding} onChange={setKeyEncoding} />
        <NativeSelect
          label="Value format"
          data={ENCODINGS}
          value={valueEncoding}
          onChange={setValueEncoding}
        />
        <PartitionInput
          label="Partition"
          count={topic.partitions.length}
          placeholder="Automatic"
          value={partition}
          onChange={setPartition}
        />
      </Group>
      <Checkbox label="Send a tombstone (null value)" checked={isTombstone} onChange={setTombstone} />
      <PairsInput noun="Header" pairs={headers} onChange={setHeaders} />
    </ActionForm>
  )
}
