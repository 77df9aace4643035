/** The forms that cancel jobs, and move their due times. */
import { Checkbox, Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import type { ReactNode } from 'react'
import type { AdminOptions, JobSelection, QueueOffset } from '../../browser.ts'
import { placeText } from '../../inspection/job-text.ts'
import { useSession } from '../session/session.ts'
import { ActionForm, ConfirmForm, type Run } from '../ui/action.tsx'
import { counted } from '../ui/format.ts'
import { timeFieldOf } from '../ui/input.ts'
import { checkSameTopics, type ShownTopic } from '../ui/unchanged.ts'

interface Props {
  readonly groupId: string
  readonly topics: readonly ShownTopic[]
  readonly job: QueueOffset & { readonly dueMs: number | null }
}

export function CancelForm({
  groupId,
  topics,
  job,
  running = false,
}: Props & { readonly running?: boolean }): ReactNode {
  const { admin } = useSession()
  const run = useJobRun(topics, job, `Cancelled job ${placeText(job)}`, (options) =>
    admin.cancelJob(groupId, job, { ...options, running }),
  )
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

export function CancelManyForm({ groupId, topics, states }: JobSelection & Omit<Props, 'job'>): ReactNode {
  const { admin } = useSession()
  const run: Run = async (options) => {
    await checkSameTopics(admin, 'cancel the jobs', topics, options)
    return `Cancelled ${counted((await admin.cancelJobs(groupId, { states }, options)).cancelledCount, 'job')}`
  }
  return (
    <ConfirmForm submit="Cancel the jobs" run={run} phrase={groupId}>
      {`This cancels every ${states.join(' and ')} job of the queue, also those on other pages. Their records stay in the topic.`}
    </ConfirmForm>
  )
}

export function RunNowForm({ groupId, topics, job }: Props): ReactNode {
  const { admin } = useSession()
  const run = useJobRun(topics, job, `Job ${placeText(job)} is due now`, (options) =>
    admin.runJobNow(groupId, job, options),
  )
  return (
    <ActionForm submit="Run the job now" run={run}>
      <Text size="sm">
        This ends the delay. A pause, a rate limit and the order or limit of its key still apply.
      </Text>
    </ActionForm>
  )
}

export function RescheduleForm({ groupId, topics, job }: Props): ReactNode {
  const { admin } = useSession()
  const [time, setTime] = useInputState(timeFieldOf(job.dueMs ?? NaN))
  const [runsNow, setRunsNow] = useInputState(false)
  const isPast = Date.parse(time) <= Date.now()
  const run = useJobRun(topics, job, `Rescheduled job ${placeText(job)}`, (options) =>
    admin.rescheduleJob(groupId, job, new Date(time), options),
  )
  return (
    <ActionForm submit="Reschedule the job" run={run} isDisabled={time === '' || (isPast && !runsNow)}>
      <TextInput
        label="Due at (local time)"
        type="datetime-local"
        data-autofocus
        value={time}
        step={1}
        onChange={setTime}
      />
      {isPast && (
        <Checkbox label="That time has passed. Run the job at once" checked={runsNow} onChange={setRunsNow} />
      )}
    </ActionForm>
  )
}

/** @param change - Resolves with false if the job has ended. */
function useJobRun(
  topics: readonly ShownTopic[],
  job: QueueOffset,
  done: string,
  change: (options: AdminOptions) => Promise<boolean>,
): Run {
  const { admin } = useSession()
  return async (options) => {
    await checkSameTopics(admin, 'change the job', topics, options)
    return (await change(options)) ? done : `Job ${placeText(job)} was already finished`
  }
}
