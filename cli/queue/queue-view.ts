/** What the queue commands share: finding a queue, its columns and its warnings. */
import { InvalidArgumentError } from 'commander'
import { humanCount } from '../../src/base/human-count.ts'
import type { Client, QueueCounts, QueueDescription } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { findGroup } from '../group/group-view.ts'
import { nearestName } from '../nearest.ts'

import type { Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'

export const COUNT_COLUMNS: readonly Column<QueueCounts>[] = [
  { name: 'depth', title: 'DEPTH', value: ({ depth }) => depth },
  { name: 'inFlight', title: 'IN FLIGHT', value: ({ inFlight }) => inFlight },
  { name: 'delayed', title: 'DELAYED', value: ({ delayed }) => delayed },
]

export function stateOf({ state, settings }: QueueDescription): string {
  return settings.paused === true ? 'Paused' : state
}

export const QUEUE_COLUMNS: readonly Column<QueueDescription>[] = [
  { name: 'groupId', title: 'QUEUE', value: ({ groupId }) => groupId, style: () => 'bold' },
  { name: 'state', title: 'STATE', value: stateOf },
  { name: 'workers', title: 'WORKERS', value: ({ members }) => members.length },
  ...COUNT_COLUMNS,
  {
    name: 'deadLetters',
    title: 'DEAD LETTERS',
    value: ({ deadLetters }) => deadLetters,
    style: ({ deadLetters }) => ((deadLetters ?? 0) > 0 ? 'yellow' : null),
  },
]

/** @throws {CommandError} If there is no such queue. The error suggests the closest name, or names the type of the group with this ID. */
export async function getQueue(client: Client, groupId: string): Promise<QueueDescription> {
  try {
    return (await client.admin().describeQueues([groupId]))[0]!
  } catch (error) {
    if (codeOf(error) !== 'GROUP_ID_NOT_FOUND') throw error
  }
  const attempted = `Cannot find queue ${JSON.stringify(groupId)}`
  const other = await findGroup(client, groupId)
  if (other !== null)
    throw new CommandError(EXIT.notFound, `${attempted}: it is a ${other.kind} group`, 'Use `millrace group`')
  const names = (await client.admin().listGroups({ kinds: ['share'], onIncomplete: () => undefined })).map(
    (group) => group.groupId,
  )
  const nearest = nearestName(groupId, names)
  const advice =
    nearest === null
      ? 'Create it with `millrace queue create`. A queue also appears when its first worker joins; list them with `millrace queue list`'
      : `Did you mean ${nearest}?`
  throw new CommandError(EXIT.notFound, `${attempted}: it does not exist`, advice)
}

export async function warnOfDeadLetterErrors(
  { err }: Context,
  queues: readonly QueueDescription[],
): Promise<void> {
  for (const { groupId, partitions } of queues) {
    for (const cause of new Set(partitions.flatMap(({ deadLetterError }) => deadLetterError ?? []))) {
      const text = printable(`Queue ${groupId} keeps records that it cannot dead-letter: ${cause}`)
      await err.line(`${err.style('yellow', 'warning:')} ${text}`)
    }
  }
}

/** Runs a search to its end, with its progress on a terminal. Ctrl-C ends it like any command. */
export async function finishSearch<Step extends { readonly searchedCount: number }>(
  { err }: Context,
  steps: AsyncIterable<Step>,
): Promise<Step> {
  let last: Step | undefined
  try {
    for await (const step of steps) {
      if (last !== undefined && err.isTty) err.overwrite(`Searched ${humanCount(step.searchedCount)} so far`)
      last = step
    }
  } finally {
    err.overwrite('')
  }
  return last!
}

/** Rejects an empty search text, so that an unset variable in a script does not select everything. */
export function parseSearch(text: string): string {
  if (text === '') throw new InvalidArgumentError('Expected a text that is not empty.')
  return text
}
