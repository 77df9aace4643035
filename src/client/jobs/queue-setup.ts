/** The first use of `client.jobs()`: creates a missing queue, or adds what an existing one lacks. Control plane. */
import { DEFAULT_PRIORITY, namesOf, queueTopics } from '../../base/queue-topics.ts'
import { describeConfigs } from '../admin/admin-configs.ts'
import { describeShareGroup, forEachGroup } from '../admin/admin-groups.ts'
import type { NewQueue, QueuePartition } from '../admin/admin-queue-types.ts'
import { describePartitions, describeSettings } from '../admin/admin-queues.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { describeTopics } from '../admin/admin-topics.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { createQueue, extendQueue } from '../admin/create-queue.ts'
import { pause } from '../abortable-waits.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SETTING_NAMES, type QueueSettings } from '../queue-settings.ts'
import type { QueueLayout } from './queue-layout.ts'

/**
 * After adding priorities to a queue, a process checks that they are still stored, after a random pause in this range (in ms). It
 * adds overwritten priorities again at most `countMax` times.
 */
const RECHECK = { pauseMinMs: 500, pauseMaxMs: 1000, countMax: 10 }

/** For each client, the queues for which a warning was already logged that the stored settings differ from the given ones. */
const warnedQueues = new WeakMap<Cluster, Set<string>>()

type SettingValue = string | number | boolean | readonly string[] | null | undefined
type Comparison = [setting: string, given: SettingValue, stored: SettingValue]

interface Call {
  readonly requests: AdminRequests
  readonly groupId: string
  readonly given: NewQueue
  readonly options: AdminOptions
}

export async function setUpQueue(
  requests: AdminRequests,
  groupId: string,
  given: NewQueue,
  options: AdminOptions,
): Promise<QueueLayout> {
  const call = { requests, groupId, given, options }
  const assumed = {
    groupId,
    topic: given.topic ?? groupId,
    priorities: given.priorities ?? [DEFAULT_PRIORITY],
    hasOutcomes: given.outcomes === true,
  }
  const partitions = await unlessDenied(findPartitions(call))
  const stored =
    partitions === undefined ? undefined : await unlessDenied(describeSettings(requests, groupId, options))
  if (partitions === undefined) return assumed
  const priorities = mergePriorities(stored?.priorities ?? [DEFAULT_PRIORITY], assumed.priorities)
  const hasOutcomes = assumed.hasOutcomes || stored?.outcomes === true
  if (partitions === null || (partitions.length === 0 && stored !== undefined)) {
    await createQueue(requests, groupId, given, options)
    // Keep the stored priorities and outcomes unless others are given, because a queue's settings survive its deletion.
    return keepPriorities(call, {
      ...assumed,
      priorities: given.priorities ?? priorities,
      hasOutcomes: given.outcomes ?? hasOutcomes,
    })
  }
  const layout = { groupId, topic: chooseTopic(call, partitions), priorities, hasOutcomes }
  if (stored === undefined) return layout
  const isComplete =
    priorities.length === (stored.priorities?.length ?? 1) &&
    hasOutcomes === (stored.outcomes ?? false) &&
    !(await lacksTopic(call, layout))
  if (!isComplete) await extendQueue(requests, layout, options)
  await warnOfDifferences(call, layout, { ...stored, priorities, outcomes: hasOutcomes }, partitions)
  return isComplete ? layout : keepPriorities(call, layout)
}

/**
 * Checks that the added priorities are still stored, and adds them again if not. The list is a single config, so a concurrent process can
 * overwrite it, and workers would then miss the jobs of a priority.
 */
async function keepPriorities(
  { requests, groupId, options }: Call,
  written: QueueLayout,
): Promise<QueueLayout> {
  const { clock, random } = requests.cluster.ports
  const attempted = `Cannot add priorities to queue '${groupId}'`
  let layout = written
  for (let count = 0; layout.priorities.length > 1 && count < RECHECK.countMax; count++) {
    const pauseMs = RECHECK.pauseMinMs + random.below(RECHECK.pauseMaxMs - RECHECK.pauseMinMs)
    await pause(clock, pauseMs, attempted, options.signal)
    const { priorities: stored = [DEFAULT_PRIORITY] } = await describeSettings(requests, groupId, options)
    layout = { ...layout, priorities: mergePriorities(stored, layout.priorities) }
    if (layout.priorities.length === stored.length) break
    await extendQueue(requests, layout, options)
  }
  return layout
}

/**
 * Adds the given priorities to the stored list, whose order is kept. Each new priority goes before the next given priority that is
 * already stored, or else at the end.
 */
export function mergePriorities(stored: readonly string[], given: readonly string[]): string[] {
  const merged = [...stored]
  for (const [index, priority] of given.entries()) {
    if (merged.includes(priority)) continue
    const next = given.slice(index + 1).find((other) => stored.includes(other))
    merged.splice(next === undefined ? merged.length : merged.indexOf(next), 0, priority)
  }
  return merged
}

/** @returns Null if the queue does not exist. */
async function findPartitions({ requests, groupId, options }: Call): Promise<QueuePartition[] | null> {
  const attempted = `Cannot use queue '${groupId}'`
  try {
    const [partitions] = await forEachGroup(requests, attempted, [groupId], options, async (coordinator) => {
      await describeShareGroup(requests, coordinator, options)
      return describePartitions(requests, coordinator, options)
    })
    return partitions!
  } catch (error) {
    // Treat these errors as a missing queue. `createQueue` then gives a better error for a group of another type or a broker
    // without share groups.
    const isMissing = ['GROUP_ID_NOT_FOUND', 'UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER']
    if (error instanceof ClientError && isMissing.includes(error.code)) return null
    throw error
  }
}

/** Chooses the queue's main topic, which need not have the queue's name. */
function chooseTopic({ groupId, given }: Call, partitions: readonly QueuePartition[]): string {
  const topics = namesOf(queueTopics(groupId, {}, partitions), 'main')
  const preferred = given.topic ?? groupId
  if (topics.length === 0 || topics.includes(preferred)) return preferred
  if (topics.length === 1) return topics[0]!
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot use queue '${groupId}': it reads the topics ${topics.join(', ')}. Choose one with the setting topic`,
  )
}

/** Whether a priority or outcome topic is missing. That happens after `configureQueue`, which changes settings but creates no topics. */
async function lacksTopic({ requests, options }: Call, layout: QueueLayout): Promise<boolean> {
  const { groupId, priorities, hasOutcomes } = layout
  const names = queueTopics(groupId, { priorities, outcomes: hasOutcomes }).map(({ name }) => name)
  try {
    await unlessDenied(describeTopics(requests, names, options))
    return false
  } catch (error) {
    if (error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return true
    throw error
  }
}

async function warnOfDifferences(
  { requests, groupId, given, options }: Call,
  { topic }: QueueLayout,
  stored: Partial<QueueSettings>,
  partitions: readonly QueuePartition[],
): Promise<void> {
  const { cluster } = requests
  const warned = warnedQueues.get(cluster) ?? new Set<string>()
  warnedQueues.set(cluster, warned)
  if (warned.has(groupId)) return
  const pairs: Comparison[] = [
    ...SETTING_NAMES.map((name): Comparison => [name, given[name], stored[name]]),
    ['topic', given.topic, topic],
    ['partitions', given.partitions, partitions.filter((each) => each.topic === topic).length],
  ]
  // Compare only the priorities that were passed to `client.jobs()`, because an application need not list priorities that it does
  // not use.
  pairs.find(([name]) => name === 'priorities')![2] = stored.priorities?.filter((each) =>
    given.priorities?.includes(each),
  )
  if (given.deadLetterTopic === null) pairs.push(['deadLetterTopic', '', stored.deadLetterTopic])
  if (given.replicationFactor !== undefined) {
    const [described] = (await unlessDenied(describeTopics(requests, [topic], options))) ?? []
    pairs.push(['replicationFactor', given.replicationFactor, described?.partitions[0]?.replicas.length])
  }
  const topicConfigs = { ...given.topicConfigs, 'deduplication.window.ms': given.deduplicationWindowMs }
  if (Object.values(topicConfigs).some((value) => value !== undefined)) {
    const [described] =
      (await unlessDenied(describeConfigs(requests, [{ type: 'topic', name: topic }], options))) ?? []
    for (const [name, value] of Object.entries(topicConfigs))
      pairs.push([name, value, described?.configs.find((config) => config.name === name)?.value])
  }
  const differences = pairs.filter(
    ([, own = null, theirs = null]) => own !== null && theirs !== null && String(own) !== String(theirs),
  )
  if (differences.length === 0 || warned.size === warned.add(groupId).size) return
  cluster.ports.logger.warn(
    'Cannot apply the settings of client.jobs to a queue that exists; using the stored ones. Change them with createQueue',
    {
      event: 'client.queue_settings_differ',
      group: groupId,
      differences: differences
        .map(([name, own, theirs]) => `${name} is ${String(theirs)}, not ${String(own)}`)
        .join('; '),
    },
  )
}

/** @returns Undefined if the user lacks the permission. */
function unlessDenied<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (error instanceof ClientError && error.code.endsWith('_AUTHORIZATION_FAILED')) return undefined
    throw error
  })
}
