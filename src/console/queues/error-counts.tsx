/** The dead letters of a queue, counted by error. Choosing an error filters the list. */
import { Button, Group } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { QueueDescription } from '../../browser.ts'
import { tallyDeadLetters, type Tally } from '../../inspection/search-dead-letters.ts'
import { setParameters } from '../route.ts'
import { READ, useSession } from '../session/session.ts'
import { DataTable, numberColumn } from '../ui/data-table.tsx'
import { counted, formatCount, sumOf } from '../ui/format.ts'
import { Loaded } from '../ui/states.tsx'
import { Name } from '../ui/text.tsx'
import { ScanStatus, useScan } from './use-scan.tsx'

/** The number of dead letters that are counted automatically. Counting downloads each one, so more are counted only on request. */
const UNASKED_MAX = 10_000
const RECOUNT_MS = 10_000
const VISIBLE_ERRORS = 7

export function ErrorCounts({ queue }: { readonly queue: QueueDescription }): ReactNode {
  const { groupId, deadLetters, partitions } = queue
  // Redriven jobs that fail again leave the number of dead letters as it was.
  const version = `${deadLetters} ${sumOf(partitions.map(({ deadLettered }) => deadLettered))}`
  const { client } = useSession()
  const [limit, setLimit] = useState(UNASKED_MAX)
  const scan = useScan<Tally & { readonly version: string }>(
    ['dead-letter-errors', groupId, limit],
    async function* (signal) {
      for await (const tally of tallyDeadLetters(client, groupId, { ...READ, text: '', limit, signal }))
        yield { ...tally, version }
    },
    (found) =>
      (found?.searchedCount ?? 0) <= UNASKED_MAX &&
      (!found?.isDone || found.version !== version) &&
      RECOUNT_MS,
  )
  const tally = scan.query.data?.found ?? null
  const { count = 0, errors = [], otherCount = 0, hasMore = false } = tally ?? {}
  return (
    <>
      <Group gap={0} align="flex-start">
        <ScanStatus scan={scan}>
          {tally === null
            ? 'Counting by error'
            : `${hasMore ? 'The first ' : ''}${counted(count, 'dead letter')}${tally.isDone ? '' : ' so far'}, by error`}
          {errors.length > VISIBLE_ERRORS && `: ${counted(errors.length, 'error')}`}
          {otherCount > 0 && `; ${formatCount(otherCount)} have errors that are not listed`}
        </ScanStatus>
        {hasMore && (
          <Button size="compact-xs" variant="default" onClick={() => setLimit(Infinity)}>
            Count all
          </Button>
        )}
      </Group>
      <Loaded query={scan.query}>
        {() => (
          <DataTable
            label="Errors"
            rows={errors}
            keyOf={({ error }) => error}
            maxHeight="336px"
            onRowClick={({ error }) => setParameters({ error })}
            empty={null}
            columns={[
              { ...numberColumn('Count', (one: Tally['errors'][number]) => one.count), width: '80px' },
              {
                title: 'Error',
                // The button needs no handler, because its click bubbles up to the row.
                cell: ({ error }) => (
                  <button className="link-button name">
                    <Name text={error} />
                  </button>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </>
  )
}
