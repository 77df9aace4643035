/** Paging through a list that can only be read forwards. */
import { Button } from '@mantine/core'
import { useState, type ReactNode } from 'react'

interface Pages<Place> {
  /** Where the current page begins; undefined for the first. */
  readonly after: Place | undefined
  /** @param next - The place after which the next page begins, if there is one. */
  readonly buttons: (next: Place | null) => ReactNode
}

/** @param list - A key that identifies the list. When it changes, paging returns to the first page. */
export function usePages<Place>(list: string): Pages<Place> {
  const [state, setState] = useState({ list, ends: [] as readonly Place[] })
  if (state.list !== list) setState({ list, ends: [] })
  const ends = state.list === list ? state.ends : []
  const button = (label: string, to: readonly Place[]): ReactNode => (
    <Button size="xs" variant="default" onClick={() => setState({ list, ends: to })}>
      {label}
    </Button>
  )
  return {
    after: ends.at(-1),
    buttons: (next) => (
      <>
        {ends.length > 0 && button('Previous', ends.slice(0, -1))}
        {next !== null && button('Next', [...ends, next])}
      </>
    ),
  }
}
