/** The stack trace of a job's last failure: from its leader until the job ends, and then from its dead letter. */
import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import type { QueueOffset } from '../../browser.ts'
import type { JobDetails } from '../../inspection/inspect-job.ts'
import { placeText } from '../../inspection/job-text.ts'
import { findDeadLetter } from '../../inspection/search-dead-letters.ts'
import { READ, useSession } from '../session/session.ts'
import { StackTrace } from './facts.tsx'

interface Props {
  readonly details: JobDetails
  readonly place: QueueOffset
}

export function JobStack({
  details: { queue, job, outcome, outcomeOffset, stack },
  place,
}: Props): ReactNode {
  const { client } = useSession()
  // A failure is not shown, because the page has a link to the dead letters.
  const { data: letter } = useQuery({
    queryKey: ['job-dead-letter', queue.groupId, placeText(place)],
    queryFn: ({ signal }) =>
      findDeadLetter(
        client,
        { groupId: queue.groupId, topic: queue.settings.deadLetterTopic! },
        place,
        {
          ...READ,
          signal,
        },
        outcomeOffset,
      ),
    enabled: job === null && (outcome?.state ?? 'failed') === 'failed' && (queue.deadLetters ?? 0) > 0,
    refetchInterval: false,
    refetchOnWindowFocus: false,
    gcTime: 0,
  })
  return <StackTrace text={stack ?? letter?.stack} />
}
