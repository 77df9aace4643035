/** The drawer in which a record opens. */
import { Drawer } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import type { ConsumerRecord } from '../../browser.ts'
import { RecordDetails } from './record-details.tsx'

/** @param lead - Shown above the record. */
export function useRecordDrawer<R extends ConsumerRecord>(
  lead?: (record: R) => ReactNode,
): [drawer: ReactNode, open: (record: R) => void] {
  // Keep the record after closing, so that it stays visible while the drawer slides out.
  const [{ record, isOpen }, setState] = useState({ record: null as R | null, isOpen: false })
  const title = record && `Partition ${record.partition}, offset ${record.offset}`
  const drawer = (
    <Drawer opened={isOpen} onClose={() => setState({ record, isOpen: false })} size={720} title={title}>
      {record !== null && lead?.(record)}
      {record !== null && <RecordDetails key={title} record={record} />}
    </Drawer>
  )
  return [drawer, (opened) => setState({ record: opened, isOpen: true })]
}
