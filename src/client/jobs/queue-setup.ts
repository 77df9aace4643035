/** The first use of `client.jobs()`: creates a missing queue, or adds what an existing one lacks. Control plane. */
import { DEFAULT_PRIORITY, mergePriorities, namesOf, queueTopics } from '../../queue-model/queue-topics.ts'
import { describeConfigs } from '../admin/admin-configs.ts'
import { describeShareGroup, forEachGroup } from '../admin/admin-groups.ts'
import type { NewQueue, QueuePartition } from '../admin/admin-queue-types.ts'
import { describePartitions, describeSettings } from '../admin/admin-queues.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { describeTopics } from '../admin/admin-topics.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { createQueue, extendQueue, isMillrace } from '../admin/create-queue.ts'
import { pause } from '../abortable-waits.ts'
import { ClientError, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SETTING_NAMES, type QueueSettings } from '../queue-settings.ts'
import type { QueueLayout } from './queue-layout.ts'

/**
 * After adding priorities to a queue, a process checks that they are still stored, after a random pause in this range (in ms). It
 * adds overwritten priorities again at most `countMax` times.
 */
const RECHECK = { pauseMinMs: 500, pauseMaxMs: 1000, countMax: 10 }

/** For each client, the subjects of the warnings about settings that it has logged. */
const warnings = new WeakMap<Cluster, Set<string>>()

type SettingValue = string | number | boolean | readonly string[] | null | undefined
type Comparison = [setting: string, given: SettingValue, stored: SettingValue]

/** The settings that Kafka's share groups have. They apply if the stored settings may not be read. */
const KAFKA_SETTINGS: readonly string[] = [
  'from',
  'isolation',
  'lockDurationMs',
  'deliveryLimit',
  'inFlightMax',
]
/** The values, as text, with which a setting asks nothing of the broker. */
const UNUSED_VALUES: readonly string[] = ['', '0', 'false']

export interface SetupCall {
  readonly requests: AdminRequests
  readonly groupId: string
  readonly given: NewQueue
  readonly options: AdminOptions
}

export interface Setup {
  readonly layout: QueueLayout
  readonly isMillrace: boolean
  /** Whether the queue has `orderByKey`. The given setting counts if the stored ones may not be read. */
  readonly ordersByKey: boolean
  /** The check of added priorities, if it continues in the background. Never rejects. */
  readonly recheck?: Promise<unknown>
}

/** @param warns - Whether to log a warning if the stored settings differ from the given ones. */
export async function setUpQueue(call: SetupCall, warns: boolean, hasWaited = false): Promise<Setup> {
  const { requests, groupId, given, options } = call
  const { cluster } = requests
  const assumed = {
    groupId,
    topic: given.topic ?? groupId,
    priorities: given.priorities ?? [DEFAULT_PRIORITY],
    hasOutcomes: given.outcomes === true,
  }
  const partitions = await unlessDenied(findPartitions(call))
  const stored =
    partitions === undefined ? undefined : await unlessDenied(describeSettings(requests, groupId, options))
  // Only Millrace has the setting `delays`, so most setups need not ask.
  const broker = {
    isMillrace: stored?.delays !== undefined || (await askIfMillrace(call)),
    ordersByKey: given.orderByKey === true || stored?.orderByKey === true,
  }
  if (!broker.isMillrace) warnOfUnsupported(call, stored)
  if (partitions === undefined) return { ...broker, layout: assumed }
  const priorities = mergePriorities(stored?.priorities ?? [DEFAULT_PRIORITY], assumed.priorities)
  const hasOutcomes = assumed.hasOutcomes || stored?.outcomes === true
  if (partitions === null || (partitions.length === 0 && stored !== undefined)) {
    // Keep the stored priorities and outcomes unless others are given, because a queue's settings survive its deletion.
    const layout = {
      ...assumed,
      priorities: given.priorities ?? priorities,
      hasOutcomes: given.outcomes ?? hasOutcomes,
    }
    const replaces = String(layout.priorities) !== String(priorities)
    if (replaces && !hasWaited) {
      // The stored priorities may be those of a process that is creating the queue, so let it finish.
      await pause(cluster.ports.clock, RECHECK.pauseMinMs, `Cannot use queue '${groupId}'`, options.signal)
      return setUpQueue(call, warns, true)
    }
    const merges = !replaces
    await createQueue(requests, groupId, given, options, merges)
    return { ...broker, ...(await guardPriorities(call, layout, merges)) }
  }
  const layout = { groupId, topic: chooseTopic(call, partitions), priorities, hasOutcomes }
  if (stored === undefined) return { ...broker, layout }
  // The main topic was deleted, while the topics of other priorities remain.
  const lacksMain =
    partitions.every(({ topic }) => topic !== layout.topic) && (await lacksTopic(call, [layout.topic]))
  const isComplete =
    !lacksMain &&
    priorities.length === (stored.priorities?.length ?? 1) &&
    hasOutcomes === (stored.outcomes ?? false) &&
    !(await lacksTopic(
      call,
      queueTopics(groupId, { priorities, outcomes: hasOutcomes }).map(({ name }) => name),
    ))
  if (lacksMain) await storeSettings(call, layout, true)
  else if (!isComplete) await extendQueue(requests, layout, options)
  if (warns && !lacksMain)
    await warnOfDifferences(call, layout, { ...stored, priorities, outcomes: hasOutcomes }, partitions)
  return { ...broker, ...(isComplete ? { layout } : await guardPriorities(call, layout, true)) }
}

/** Stores the given settings in an existing queue. The given priorities get the given order, and the others remain. */
export async function applySettings(call: SetupCall, layout: QueueLayout): Promise<void> {
  const { priorities: stored = [DEFAULT_PRIORITY] } = await describeSettings(
    call.requests,
    call.groupId,
    call.options,
  )
  const priorities = mergePriorities(call.given.priorities ?? [], stored)
  const isReordered = String(priorities) !== String(stored)
  await storeSettings(call, { ...layout, priorities }, !isReordered)
}

async function storeSettings(
  { requests, groupId, given, options }: SetupCall,
  { topic, priorities }: QueueLayout,
  merges: boolean,
): Promise<void> {
  const kept = {
    priorities: priorities.length > 1 ? priorities : undefined,
    outcomes: given.outcomes || undefined,
  }
  await createQueue(requests, groupId, { ...given, ...kept, topic }, options, merges)
}

async function askIfMillrace({ requests, groupId, options }: SetupCall): Promise<boolean> {
  const ready = await (await requests.cluster.anyLink()).connect()
  await ready.checkLevel(`Cannot use queue '${groupId}'`, options.signal)
  return isMillrace(ready)
}

/**
 * After an atomic merge, only a process that replaces or reorders the list can overwrite the priorities. That is rare, so the caller
 * does not wait for the check.
 */
async function guardPriorities(
  call: SetupCall,
  layout: QueueLayout,
  merges: boolean,
): Promise<Pick<Setup, 'layout' | 'recheck'>> {
  if (layout.priorities.length === 1) return { layout }
  const checked = keepPriorities(call, layout)
  if (!merges) return { layout: await checked }
  const { cluster } = call.requests
  const recheck = checked.catch((error: unknown) => {
    const isGone = error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION'
    if (isGone || call.options.signal?.aborted === true) return
    cluster.ports.logger.warn('Cannot check that the added priorities of a queue are still stored', {
      event: 'client.priorities_unchecked',
      group: call.groupId,
      error: toError(error),
    })
  })
  return { layout, recheck }
}

/**
 * Checks that the added priorities are still stored, and adds them again if not. The list is a single config, so a concurrent process can
 * overwrite it, and workers would then miss the jobs of a priority.
 */
async function keepPriorities(
  { requests, groupId, options }: SetupCall,
  written: QueueLayout,
): Promise<QueueLayout> {
  const { clock, random } = requests.cluster.ports
  const attempted = `Cannot add priorities to queue '${groupId}'`
  let layout = written
  for (let count = 0; count < RECHECK.countMax; count++) {
    const pauseMs = RECHECK.pauseMinMs + random.below(RECHECK.pauseMaxMs - RECHECK.pauseMinMs)
    await pause(clock, pauseMs, attempted, options.signal)
    const { priorities: stored = [DEFAULT_PRIORITY] } = await describeSettings(requests, groupId, options)
    layout = { ...layout, priorities: mergePriorities(stored, layout.priorities) }
    if (layout.priorities.length === stored.length) break
    await extendQueue(requests, layout, options)
  }
  return layout
}

function warnOfUnsupported({ requests, groupId, given }: SetupCall, stored?: Partial<QueueSettings>): void {
  const supported = stored === undefined ? KAFKA_SETTINGS : Object.keys(stored)
  for (const setting of [...SETTING_NAMES, 'deduplicationWindowMs'] as const) {
    const value = setting === 'priorities' ? (given.priorities?.length ?? 1) - 1 : given[setting]
    if (supported.includes(setting) || UNUSED_VALUES.includes(String(value ?? ''))) continue
    if (!isFirstWarning(requests.cluster, `${setting},${groupId}`)) continue
    requests.cluster.ports.logger.warn(
      `Cannot apply the setting ${setting} of client.jobs: the broker is Apache Kafka or another product that lacks it`,
      { event: 'client.queue_setting_unsupported', group: groupId, setting },
    )
  }
}

function isFirstWarning(cluster: Cluster, subject: string): boolean {
  const warned = warnings.get(cluster) ?? new Set<string>()
  warnings.set(cluster, warned)
  return warned.size < warned.add(subject).size
}

/** @returns Null if the queue does not exist. */
export async function findPartitions({
  requests,
  groupId,
  options,
}: Omit<SetupCall, 'given'>): Promise<QueuePartition[] | null> {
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
function chooseTopic({ groupId, given }: SetupCall, partitions: readonly QueuePartition[]): string {
  const topics = namesOf(queueTopics(groupId, {}, partitions), 'main')
  const preferred = given.topic ?? groupId
  if (topics.length === 0 || topics.includes(preferred)) return preferred
  if (topics.length === 1) return topics[0]!
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot use queue '${groupId}': it reads the topics ${topics.join(', ')}. Choose one with the setting topic`,
  )
}

/** Whether one of the topics is missing, as after `configureQueue`, which changes settings but creates no topics. */
async function lacksTopic({ requests, options }: SetupCall, names: readonly string[]): Promise<boolean> {
  try {
    await unlessDenied(describeTopics(requests, names, options))
    return false
  } catch (error) {
    if (error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return true
    throw error
  }
}

async function warnOfDifferences(
  { requests, groupId, given, options }: SetupCall,
  { topic }: QueueLayout,
  stored: Partial<QueueSettings>,
  partitions: readonly QueuePartition[],
): Promise<void> {
  const { cluster } = requests
  if (warnings.get(cluster)?.has(groupId) === true) return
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
  if (differences.length === 0 || !isFirstWarning(cluster, groupId)) return
  cluster.ports.logger.warn(
    "Cannot apply the settings of client.jobs to a queue that exists; using the stored ones. Store them with the handle's configure()",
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
export function unlessDenied<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (error instanceof ClientError && error.code.endsWith('_AUTHORIZATION_FAILED')) return undefined
    throw error
  })
}
