/** One broker's settings. */
import type { ReactNode } from 'react'
import { ConfigPanel } from '../ui/config-panel.tsx'
import { Page } from '../ui/states.tsx'

export function BrokerPage({ id }: { readonly id: number }): ReactNode {
  return (
    <Page title={`Broker ${id}`} parent={{ path: '', label: 'Overview' }}>
      <ConfigPanel resource={{ type: 'broker', name: String(id) }} />
    </Page>
  )
}
