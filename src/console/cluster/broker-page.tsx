/** One broker's settings. */
import type { ReactNode } from 'react'
import { ConfigPanel } from '../ui/config-panel.tsx'
import { useCluster } from '../session/use-cluster.ts'
import { Empty, Page } from '../ui/states.tsx'

export function BrokerPage({ id }: { readonly id: number }): ReactNode {
  const isDown = useCluster().data?.brokers.find((broker) => broker.id === id)?.isFenced === true
  return (
    <Page title={`Broker ${id}`} parent={{ path: '', label: 'Overview' }}>
      {isDown ? (
        <Empty title={`Broker ${id} is down`}>Its settings appear when it runs again.</Empty>
      ) : (
        <ConfigPanel resource={{ type: 'broker', name: String(id) }} />
      )}
    </Page>
  )
}
