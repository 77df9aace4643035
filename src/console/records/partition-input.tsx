/** An input for a partition, where '' means none. It is a list for small topics, and a text field for topics with many partitions. */
import { NativeSelect, TextInput } from '@mantine/core'
import type { ChangeEvent, ReactNode } from 'react'

const LISTED_MAX = 100

interface Props {
  readonly count: number
  /** The label that explains what choosing no partition means. */
  readonly placeholder: string
  readonly label?: string
  readonly value: string
  readonly onChange: (value: string) => void
}

export function PartitionInput({ count, placeholder, onChange, ...field }: Props): ReactNode {
  const shared = {
    ...field,
    'aria-label': 'Partition',
    onChange: (event: ChangeEvent<HTMLInputElement | HTMLSelectElement>) => onChange(event.target.value),
  }
  if (count > LISTED_MAX) return <TextInput {...shared} inputMode="numeric" placeholder={placeholder} />
  const partitions = Array.from({ length: count }, (_, index) => ({
    value: String(index),
    label: `Partition ${index}`,
  }))
  return <NativeSelect {...shared} data={[{ value: '', label: placeholder }, ...partitions]} />
}
