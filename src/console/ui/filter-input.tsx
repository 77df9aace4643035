/** A filter field whose text is part of the page's address. */
import { TextInput } from '@mantine/core'
import { Search } from 'lucide-react'
import type { ReactNode } from 'react'
import { useParameter } from '../route.ts'

export function FilterInput({
  label,
  width = 250,
}: {
  readonly label: string
  readonly width?: number | string
}): ReactNode {
  const [text, setText] = useParameter('q')
  return (
    <TextInput
      type="search"
      aria-label={label}
      placeholder={label}
      w={width}
      leftSection={<Search size={15} />}
      value={text}
      onChange={(event) => setText(event.target.value)}
    />
  )
}

/** Whether any of the texts contains what was typed into the page's `FilterInput`. */
export function useFilter(): (...texts: readonly string[]) => boolean {
  const needle = useParameter('q')[0].toLowerCase()
  return (...texts) => needle === '' || texts.some((text) => text.toLowerCase().includes(needle))
}
