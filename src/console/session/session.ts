/** One user's connection and everything cached from it. Signing out discards all of it. */
import { QueryClient } from '@tanstack/react-query'
import { createContext, useContext } from 'react'
import { Client, type Admin, type SaslOptions } from '../../browser.ts'
import { isDenied } from '../errors.ts'
import { routedSocket } from './routed-socket.ts'
import type { Settings } from './settings.ts'

export interface Session {
  readonly client: Client
  readonly admin: Admin
  /** Only describes the cluster. A broker answers in order, so on a shared connection that would wait behind a stuck request. */
  readonly probe: Client
  /** For the polls that go to the controller. They are stuck while there is none. */
  readonly controllerProbe: Client
  readonly queries: QueryClient
  readonly isReadOnly: boolean
  /** Null without SASL. */
  readonly user: string | null
}

/** A short timeout for reads. The next poll repeats them, and a dead broker must not freeze the page. */
export const READ = { timeoutMs: 4000 } as const
export const TOKEN_USER = 'Token holder'
const POLL_MS = 2000
/** A denied query is polled rarely, because brokers write each denial to their audit log. */
export const DENIED_POLL_MS = 60_000
const UNUSED_CACHE_MS = 60_000

export const SessionContext = createContext<Session | null>(null)

export function useSession(): Session {
  return useContext(SessionContext)!
}

export function openSession(settings: Settings, sasl?: SaslOptions): Session {
  const scheme = location.protocol === 'https:' ? 'wss' : 'ws'
  const bootstrap = `${scheme}://${location.host}${settings.webSocketPath}`
  const ports = { WebSocket: routedSocket(bootstrap, settings.isAdvertised) }
  const open = (): Client => new Client({ bootstrap, clientId: 'millrace-console', sasl }, ports)
  const client = open()
  const queries = new QueryClient({
    defaultOptions: {
      // Query even if the browser reports being offline, because the broker may be on this machine.
      queries: {
        networkMode: 'always',
        refetchInterval: ({ state }) => (isDenied(state.error) ? DENIED_POLL_MS : POLL_MS),
        retry: false,
        gcTime: UNUSED_CACHE_MS,
      },
      mutations: { networkMode: 'always', gcTime: 0 },
    },
  })
  const user = sasl === undefined ? null : 'token' in sasl ? TOKEN_USER : sasl.username
  return {
    client,
    admin: client.admin(),
    probe: open(),
    controllerProbe: open(),
    queries,
    isReadOnly: settings.isReadOnly,
    user,
  }
}

export async function closeSession({ client, probe, controllerProbe, queries }: Session): Promise<void> {
  queries.clear()
  await Promise.all([client.close(), probe.close(), controllerProbe.close()])
}
