/** The forms that cancel jobs, and move their due times. */
import { Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import type { ReactNode } from 'react'
import type { JobSelection, QueueOffset } from '../../browser.ts'
import { placeText } from '../../inspection/job-text.ts'
import { useSession } from '../session/session.ts'
import { ActionForm, ConfirmForm } from '../ui/action.tsx'
import { counted } from '../ui/format.ts'

interface Props {
  readonly groupId: string
  readonly job: QueueOffset
}

export function CancelForm({
  groupId,
  job,
  running = false,
}: Props & { readonly running?: boolean }): ReactNode {
  const { admin } = useSession()
  const run = async (): Promise<string> =>
    (await admin.cancelJob(groupId, job, { running })) ? `Cancelled job ${placeText(job)}` : finished(job)
  return (
    <ActionForm submit={running ? 'Stop the job' : 'Cancel the job'} run={run} isDestructive>
      <Text size="sm">
        {running
          ? "This aborts the handler's signal, and the job is not retried."
          : 'This queue will not run the job.'}{' '}
        Its record stays in the topic.
      </Text>
    </ActionForm>
  )
}

export function CancelManyForm({ groupId, states }: JobSelection & { readonly groupId: string }): ReactNode {
  const { admin } = useSession()
  const run = async (): Promise<string> =>
    `Cancelled ${counted((await admin.cancelJobs(groupId, { states })).cancelledCount, 'job')}`
  return (
    <ConfirmForm submit="Cancel the jobs" run={run} phrase={groupId}>
      {`This cancels every ${states.join(' and ')} job of the queue, also those on other pages. Their records stay in the topic.`}
    </ConfirmForm>
  )
}

export function RunNowForm({ groupId, job }: Props): ReactNode {
  const { admin } = useSession()
  const run = async (): Promise<string> =>
    (await admin.runJobNow(groupId, job)) ? `Job ${placeText(job)} is due now` : finished(job)
  return (
    <ActionForm submit="Run the job now" run={run}>
      <Text size="sm">
        This ends the delay. A pause, a rate limit and the order or limit of its key still apply.
      </Text>
    </ActionForm>
  )
}

export function RescheduleForm({ groupId, job }: Props): ReactNode {
  const { admin } = useSession()
  const [time, setTime] = useInputState('')
  const run = async (): Promise<string> =>
    (await admin.rescheduleJob(groupId, job, new Date(time)))
      ? `Rescheduled job ${placeText(job)}`
      : finished(job)
  return (
    <ActionForm submit="Reschedule the job" run={run} isDisabled={time === ''}>
      <TextInput
        label="Due at (local time)"
        type="datetime-local"
        data-autofocus
        value={time}
        onChange={setTime}
      />
    </ActionForm>
  )
}

function finished(job: QueueOffset): string {
  return `Job ${placeText(job)} was already finished`
}
