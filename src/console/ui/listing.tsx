/** A list that is gathered from several coordinators, and the warning about those that are offline. */
import { Alert } from '@mantine/core'
import { TriangleAlert } from 'lucide-react'
import type { ReactNode } from 'react'
import type { ListingGap, ListingOptions } from '../../browser.ts'
import { READ } from '../session/session.ts'

export interface Listing<Row> {
  readonly rows: Row[]
  readonly gap: ListingGap | null
}

export async function readListing<Row>(
  read: (options: ListingOptions) => Promise<Row[]>,
): Promise<Listing<Row>> {
  const gaps: ListingGap[] = []
  const rows = await read({ ...READ, onIncomplete: (gap) => gaps.push(gap) })
  return { rows, gap: gaps[0] ?? null }
}

export function GapAlert({ gap }: { readonly gap: ListingGap | null | undefined }): ReactNode {
  if (gap === null || gap === undefined) return null
  return (
    <Alert color="yellow" className="wrapping" icon={<TriangleAlert size={18} />}>
      The list may be incomplete: {gap.message}.
    </Alert>
  )
}
