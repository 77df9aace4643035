/** The forms that pause, resume and limit a queue. */
import { Alert, NativeSelect, Text, TextInput } from '@mantine/core'
import { useInputState } from '@mantine/hooks'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { Admin, AdminOptions, QueueDescription } from '../../browser.ts'
import { READ, useSession } from '../session/session.ts'
import { ActionForm, type Run } from '../ui/action.tsx'
import { parseInteger } from '../ui/input.ts'
import { checkUnchanged } from '../ui/unchanged.ts'

interface Props {
  readonly queue: QueueDescription
}

const INTERVALS: Readonly<Record<number, string>> = { 1000: 'second', 60_000: 'minute', 3_600_000: 'hour' }

export function PauseForm({ queue: { groupId, settings } }: Props): ReactNode {
  const { admin } = useSession()
  const isPaused = settings.paused === true
  const { data: isDone = false } = useQuery({
    queryKey: ['queue-pause', groupId, isPaused],
    queryFn: async () => (await admin.describeQueues([groupId], READ))[0]!.settings.paused === !isPaused,
    meta: { isPreview: true },
    gcTime: 0,
  })
  const run: Run = async (options) => {
    await (isPaused ? admin.resumeQueue(groupId, options) : admin.pauseQueue(groupId, options))
    return `${isPaused ? 'Resumed' : 'Paused'} queue ${groupId}`
  }
  return (
    <ActionForm submit={isPaused ? 'Resume the queue' : 'Pause the queue'} run={run} isDisabled={isDone}>
      {isDone && <Alert color="yellow">The queue was {isPaused ? 'resumed' : 'paused'} meanwhile.</Alert>}
      <Text size="sm">
        {isPaused
          ? 'Workers will get jobs again.'
          : 'No worker will get a new job. Running jobs finish, and sending continues.'}
      </Text>
    </ActionForm>
  )
}

export function RateLimitForm({ queue }: Props): ReactNode {
  const { groupId, settings } = queue
  const { admin } = useSession()
  const { rateLimit = 0, rateLimitIntervalMs = 1000 } = settings
  const [count, setCount] = useInputState(rateLimit === 0 ? '' : String(rateLimit))
  const [interval, setInterval] = useInputState(String(rateLimitIntervalMs))
  const run: Run = async (options) => {
    await checkLimit(admin, queue, ['rateLimit', 'rateLimitIntervalMs'], options)
    if (count === '') {
      await admin.configureQueue(groupId, { rateLimit: null, rateLimitIntervalMs: null }, options)
      return `Removed the rate limit of queue ${groupId}`
    }
    const limit = { rateLimit: parseInteger('the limit', count, 1), rateLimitIntervalMs: Number(interval) }
    await admin.configureQueue(groupId, limit, options)
    return `Limited queue ${groupId} to ${limit.rateLimit} per ${intervalText(limit.rateLimitIntervalMs)}`
  }
  const choices = new Set([...Object.keys(INTERVALS), String(rateLimitIntervalMs)])
  return (
    <ActionForm submit="Save the limit" run={run}>
      <Text size="sm">
        The limit counts the deliveries to all workers, including retries, and spreads them evenly.
      </Text>
      <TextInput
        label="Jobs"
        placeholder="No limit"
        inputMode="numeric"
        data-autofocus
        value={count}
        onChange={setCount}
      />
      <NativeSelect
        label="Per"
        data={Array.from(choices, (value) => ({ value, label: intervalText(Number(value)) }))}
        value={interval}
        onChange={setInterval}
      />
    </ActionForm>
  )
}

export function KeyLimitForm({ queue }: Props): ReactNode {
  const { groupId, settings } = queue
  const { admin } = useSession()
  const [count, setCount] = useInputState(settings.keyConcurrency ? String(settings.keyConcurrency) : '')
  const run: Run = async (options) => {
    const keyConcurrency = count === '' ? null : parseInteger('the limit', count, 1)
    await checkLimit(admin, queue, ['keyConcurrency'], options)
    await admin.configureQueue(groupId, { keyConcurrency }, options)
    return keyConcurrency === null
      ? `Removed the key limit of queue ${groupId}`
      : `Limited each key of queue ${groupId} to ${keyConcurrency} at once`
  }
  return (
    <ActionForm submit="Save the limit" run={run}>
      <Text size="sm">
        The limit counts the running jobs of one key on all workers. They run in any order.
      </Text>
      <TextInput
        label="Jobs of a key at once"
        placeholder="No limit"
        inputMode="numeric"
        data-autofocus
        value={count}
        onChange={setCount}
      />
    </ActionForm>
  )
}

async function checkLimit(
  admin: Admin,
  { groupId, settings }: QueueDescription,
  names: readonly (keyof QueueDescription['settings'])[],
  options: AdminOptions,
): Promise<void> {
  const now = (await admin.describeQueues([groupId], options))[0]!.settings
  const [shown, current] = [settings, now].map((each) => names.map((name) => each[name]))
  checkUnchanged('save the limit', 'it has changed', shown, current)
}

export function intervalText(intervalMs: number): string {
  return INTERVALS[intervalMs] ?? `${intervalMs} ms`
}
