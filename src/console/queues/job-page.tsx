/** One job in full: its worker, or what it waits for. */
import { writeJson } from '../../base/json-text.ts'
import { Badge } from '@mantine/core'
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { QueueOffset } from '../../browser.ts'
import { findNamedJobs } from '../../inspection/find-named-job.ts'
import { inspectJob, type JobDetails } from '../../inspection/inspect-job.ts'
import { placeText } from '../../inspection/job-text.ts'
import { detached } from '../records/kept-records.ts'
import { RecordDetails } from '../records/record-details.tsx'
import { hrefOf, useParameter } from '../route.ts'
import { READ, useSession } from '../session/session.ts'
import { formatDuration, formatTime } from '../ui/format.ts'
import { currentOf, Loaded, Page, Panel } from '../ui/states.tsx'
import { readShownTopics, type ShownTopic } from '../ui/unchanged.ts'
import { Facts } from './facts.tsx'
import { JobStack } from './job-stack.tsx'
import { JobControls, STATE_LABELS } from './jobs-panel.tsx'

type JobView = JobDetails & { readonly topics: readonly ShownTopic[] }

const COLORS = { waiting: 'gray', delayed: 'gray', running: 'blue', failed: 'red' }

export function JobPage({
  groupId,
  place,
}: {
  readonly groupId: string
  readonly place: QueueOffset
}): ReactNode {
  const { admin, client, queries } = useSession()
  const [name] = useParameter('name')
  const queryKey = ['job', groupId, placeText(place)]
  const query = useQuery({
    queryKey,
    gcTime: 0,
    structuralSharing: false,
    queryFn: async ({ signal }): Promise<JobView> => {
      const [queue] = await admin.describeQueues([groupId], READ)
      const topics = await readShownTopics(admin, [place.topic])
      const last = queries.getQueryData<JobView>(queryKey)
      const known = last?.topics[0]?.topicId === topics[0]?.topicId ? last?.record : undefined
      const options = { ...READ, signal }
      const jobs = name === '' ? [] : await findNamedJobs(client, queue!, name, options)
      const named = jobs.find((one) => placeText(one) === placeText(place))
      const details = await inspectJob(client, queue!, place, options, known, named)
      return { ...details, topics, record: known ?? (details.record && detached(details.record)) }
    },
  })
  const job = currentOf(query)?.job
  return (
    <Page
      title={query.data?.name ?? placeText(place)}
      parent={{ path: ['queues', groupId], label: groupId }}
      badge={
        job !== undefined && (
          <Badge color={job ? COLORS[job.state] : 'gray'}>{job ? STATE_LABELS[job.state] : 'Ended'}</Badge>
        )
      }
      leadsWithActions
      actions={
        job && (
          <JobControls
            groupId={groupId}
            topics={query.data!.topics}
            job={job}
            name={query.data!.name}
            look="default"
          />
        )
      }
    >
      <Loaded query={query}>
        {(details) => (
          <>
            <Panel title="Job">
              <Facts facts={factsOf(details, place)} />
            </Panel>
            <JobStack details={details} place={place} />
            {details.record !== null && <RecordDetails record={details.record} />}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function factsOf(details: JobDetails, place: QueueOffset): Record<string, ReactNode> {
  const { queue, job, worker, acquiredMs, waitsFor, outcome, deliveryLimit } = details
  const isRunning = job?.state === 'running'
  return {
    State: job ? null : outcome !== null && outcome.state !== 'failed' ? (
      `It was ${outcome.state}.`
    ) : (
      <>
        {outcome === null ? 'It was completed, cancelled, replaced or dead-lettered.' : 'It failed.'}{' '}
        <a href={hrefOf(['queues', queue.groupId], { q: placeText(place) })}>Look for its dead letter</a>
      </>
    ),
    'Waits for': waitsFor.map((text) => text[0]!.toUpperCase() + text.slice(1)).join('\n'),
    Due: timeOf(job?.dueMs ?? null),
    Worker: !isRunning
      ? null
      : worker === null
        ? `${job.memberId!}, which has left the queue. The job returns when its lock expires`
        : `${worker.clientId} at ${worker.clientHost.replace(/^\//, '')} (${worker.memberId})`,
    'Running since': isRunning ? (timeOf(acquiredMs) ?? 'Unknown') : null,
    Progress: jsonOf(details.progress),
    Result: outcome?.state === 'completed' ? jsonOf(outcome.result) : null,
    Attempts: job && `${job.deliveryCount}${deliveryLimit === null ? '' : ` of ${deliveryLimit}`}`,
    'Last error': outcome !== null && 'error' in outcome ? outcome.error : job?.error,
    Name: details.name,
    Job: placeText(place),
    ID: details.id,
    Priority: details.priority,
    Added: timeOf(details.timestamp),
  }
}

function timeOf(ms: number | null): string | null {
  if (ms === null || ms < 0) return null
  const now = Date.now()
  return `${formatTime(ms).slice(0, 19)} (${ms > now ? `in ${formatDuration(ms - now)}` : `${formatDuration(now - ms)} ago`})`
}

function jsonOf(value: unknown): string | null {
  return value === undefined ? null : writeJson(value)
}
