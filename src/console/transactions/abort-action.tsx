/** Aborts the open transaction of a transactional ID. */
import { Ban } from 'lucide-react'
import type { ReactNode } from 'react'
import { useSession } from '../session/session.ts'
import { Action, ConfirmForm, type Run } from '../ui/action.tsx'

interface Props {
  readonly transactionalId: string
  /** Tells the shown transaction from a later one of its producer. */
  readonly startTimestamp: number | null
}

export function AbortAction({ transactionalId, startTimestamp }: Props): ReactNode {
  const { admin } = useSession()
  const run: Run = async (options) => {
    const now = (await admin.describeTransactions([transactionalId], options))[0]!
    if (now.state !== 'Ongoing' || now.startTimestamp !== startTimestamp) {
      const end = now.state.endsWith('Commit')
        ? 'committed'
        : now.state.endsWith('Abort')
          ? 'aborted'
          : 'ended'
      throw new Error(`Cannot abort the transaction: it had ${end}. Its producer is not fenced`)
    }
    await admin.fenceProducers([transactionalId], options)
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
