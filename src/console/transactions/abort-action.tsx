/** Aborts the open transaction of a transactional ID. */
import { Ban } from 'lucide-react'
import type { ReactNode } from 'react'
import { useSession } from '../session/session.ts'
import { Action, ConfirmForm } from '../ui/action.tsx'

export function AbortAction({ transactionalId }: { readonly transactionalId: string }): ReactNode {
  const { admin } = useSession()
  const run = async (): Promise<string> => {
    await admin.fenceProducers([transactionalId])
    return `Fenced ${transactionalId} and aborted its open transaction`
  }
  return (
    <Action
      label={`Abort ${transactionalId}`}
      icon={Ban}
      look="icon"
      needs={[{ operation: 'WRITE', resourceType: 'TRANSACTIONAL_ID', resourceName: transactionalId }]}
    >
      <ConfirmForm submit="Abort" run={run}>
        This aborts the open transaction and fences its producer, which must be restarted.
      </ConfirmForm>
    </Action>
  )
}
