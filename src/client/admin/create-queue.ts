/** Creates a queue with its topics. Every step can be repeated, so another call completes an interrupted one. Control plane. */
import {
  DEAD_LETTER_CONFIGS,
  namesOf,
  outcomeTopic,
  ownDeadLetterTopic,
  QUEUE_OWNER_CONFIG,
  queueTopics,
} from '../../queue-model/queue-topics.ts'
import { checkList, checkOptions, show } from '../check-options.ts'
import { ClientError, throwFailures } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { ReadyLink } from '../cluster/broker-link.ts'
import { warnIfCompacted, warnOfDropping } from '../dead-letter-warnings.ts'
import { groupConfigsOf, settingsOf, type QueueSettings } from '../queue-settings.ts'
import { failuresOf } from './admin-answers.ts'
import { describeConfigs } from './admin-configs.ts'
import { isMillraceCluster } from './admin-features.ts'
import { describeShareGroup, forEachGroup } from './admin-groups.ts'
import type { CreatedQueue, NewQueue } from './admin-queue-types.ts'
import { ADMIN_OPTIONS, changeEmptyGroup, describePartitions, warnOfStrandedJobs } from './admin-queues.ts'
import { listOffsets } from './admin-records.ts'
import type { AdminRequests } from './admin-requests.ts'
import { createTopics, describeTopics } from './admin-topics.ts'
import type { AdminOptions, ConfigResource, NewTopic, ValidatingOptions } from './admin-types.ts'
import { pause } from '../abortable-waits.ts'

/** The defaults of a new queue. Nine retries, after 1, 2, 4 ... 256 s, outlast an outage of eight minutes. */
const DEFAULTS = {
  from: 'beginning',
  isolation: 'read_committed',
  delays: true,
  adaptivePrefetch: true,
  deliveryLimit: 10,
  retryBackoffMs: 1000,
} as const
/**
 * Valid topic names. They are checked here, because the broker would report an invalid dead-letter topic name as an error in a
 * group config.
 */
const TOPIC_NAME = /^[\w.-]{0,249}$/
const WINDOW = 'deduplication.window.ms'
const RETAINING_GROUPS = 'retention.share.groups'
const TOPIC_DEFAULTS = { [WINDOW]: 300_000 }
/** What `createQueue` sets on a queue's topic. */
export const QUEUE_TOPIC_CONFIGS: readonly string[] = Object.keys(queueTopicConfigs([]))
/** The configs of the outcome topic. Short segments let retention delete an outcome soon after its one-day retention. */
export const OUTCOME_CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': 86_400_000,
  'segment.ms': 3_600_000,
}
export const TIERED = 'remote.storage.enable'
/** The configs that a queue's other topics copy from its tiered main topic, so that they are stored in the bucket too. */
export const TIERING_CONFIGS: readonly string[] = [TIERED, 'local.retention.ms', 'local.retention.bytes']
/** The codes of IncrementalAlterConfigs. */
const RESOURCE_TYPES = { topic: 2, group: 32 } as const
const OPERATIONS = { set: 0, delete: 1, append: 2, setIfAbsent: 100, merge: 101 } as const
const PRIORITIES = 'share.priorities'
const UNSUPPORTED: ReadonlySet<string> = new Set([
  'INVALID_CONFIG',
  'UNSUPPORTED_VERSION',
  'CLIENT_UNSUPPORTED_BY_BROKER',
])
const NO_OFFSET = -1
/** The maximum lookups of a new topic, because a broker can take a moment to learn of it. */
const LOOKUPS_MAX = 50
const LOOKUP_PAUSE_MS = 100

type Configs = Readonly<Record<string, string | number | boolean | null>>

type Resource = ConfigResource & { readonly type: keyof typeof RESOURCE_TYPES }

interface Operation {
  readonly name: string
  readonly configOperation: number
  readonly value: string | null
}

interface Call {
  readonly requests: AdminRequests
  readonly options: ValidatingOptions
  readonly attempted: string
  readonly groupId: string
  readonly topic: string
  /** Whether the controller adds the given priorities to the stored ones, instead of replacing them. */
  readonly mergesPriorities?: boolean
}

/** A `createQueue` call whose arguments the cluster has validated. */
interface Prepared {
  readonly call: Call
  readonly isNew: boolean
  readonly deadLetterTopic: string
  readonly givenToTopic: NonNullable<NewQueue['topicConfigs']>
  /** The group's configs: those already set (`own`), the defaults to add, and those given by the caller. */
  readonly own: Record<string, string | null>
  readonly defaults: Record<string, string | null>
  readonly given: Record<string, string | null>
}

export interface QueuePreview extends Pick<CreatedQueue, 'isNew' | 'deadLetterTopic'> {
  /** The settings that the queue has now, and those that it would have. */
  readonly stored: Partial<QueueSettings>
  readonly final: Partial<QueueSettings>
  readonly changes: readonly { readonly setting: string; readonly from: string | null; readonly to: string }[]
}

export function queueTopicConfigs(groupIds: readonly string[]): Record<string, string | number> {
  return { ...TOPIC_DEFAULTS, 'cleanup.policy': 'delete', [RETAINING_GROUPS]: groupIds.join() }
}

/** Which settings `createQueue` would change. It changes nothing. */
export async function previewQueue(
  requests: AdminRequests,
  groupId: string,
  queue: NewQueue,
): Promise<QueuePreview> {
  const { isNew, deadLetterTopic, own, defaults, given } = await prepare(requests, groupId, queue, {})
  const [stored, final] = [settingsFrom(own), settingsFrom({ ...defaults, ...own, ...given })]
  const before = new Map(Object.entries(stored).map(([setting, value]) => [setting, String(value)]))
  const changes = Object.entries(final)
    .map(([setting, value]) => ({ setting, from: before.get(setting) ?? null, to: String(value) }))
    .filter(({ from, to }) => from !== to)
  return { isNew, deadLetterTopic, stored, final, changes }
}

function settingsFrom(configs: Readonly<Record<string, string | null>>): Partial<QueueSettings> {
  return settingsOf(Object.entries(configs).map(([name, value]) => ({ name, value })))
}

async function prepare(
  requests: AdminRequests,
  groupId: string,
  queue: NewQueue,
  options: AdminOptions,
): Promise<Prepared> {
  checkList('Cannot create a queue', [groupId], 'emails')
  checkOptions('the options of createQueue', options, ADMIN_OPTIONS)
  const attempted = `Cannot create queue '${groupId}'`
  const invalid = (cause: string): ClientError =>
    new ClientError('CLIENT_BAD_ARGUMENT', `${attempted}: ${cause}`)
  if (Object(queue) !== queue) throw invalid(`its settings are ${show(queue)}, expected an object`)
  if (groupId.includes(',') || groupId.trim() !== groupId)
    throw invalid('its name has a comma, or a space at an end')
  const {
    topic = groupId,
    partitions,
    replicationFactor,
    deduplicationWindowMs,
    topicConfigs,
    ...settings
  } = queue
  const call = { requests, options, attempted, groupId, topic }
  for (const [name, count] of Object.entries({ partitions, replicationFactor }))
    if (count !== undefined) wholeNumber(name, count, 1)
  // Store a null dead-letter topic as ''. Without a stored value, the next call would add the default dead-letter topic.
  const given = groupConfigsOf(
    settings.deadLetterTopic === null ? { ...settings, deadLetterTopic: '' } : settings,
  )
  const givenToTopic = { ...topicConfigs }
  if (deduplicationWindowMs !== undefined)
    givenToTopic[WINDOW] = wholeNumber('deduplicationWindowMs', deduplicationWindowMs, 0)

  await isMillraceCluster(requests, attempted, options)
  const explain = (error: unknown): Promise<never> => explainRefusal(call, error)
  const isNew = !(await exists(call).catch(explain))
  const group = { type: 'group', name: groupId } as const
  const own = await ownConfigs(call, group).catch(explain)
  const defaults = groupConfigsOf({ ...DEFAULTS, deadLetterTopic: ownDeadLetterTopic(groupId) })
  const final = settingsFrom({ ...defaults, ...own, ...given })
  const { deadLetterTopic = '' } = final
  const extra = namesOf(queueTopics(groupId, final), 'priority', 'outcomes')
  if (extra.includes(topic) || extra.includes(deadLetterTopic))
    throw invalid(
      'its topic or dead-letter topic has the name of the topic of a priority, or of its outcomes',
    )
  const misnamed = [topic, deadLetterTopic, ...extra].find(
    (name) => typeof name !== 'string' || !TOPIC_NAME.test(name),
  )
  if (misnamed !== undefined)
    throw invalid(
      `${show(misnamed)} cannot name a topic. Use up to 249 letters, digits, '.', '_' and '-', or name its topic and dead-letter topic yourself`,
    )
  if (deadLetterTopic === topic) throw invalid('its dead-letter topic is its own topic')
  const dryRun = { ...call, options: { ...options, validateOnly: true } }
  await change(dryRun, group, own, defaults, given).catch(explain)
  return { call, isNew, deadLetterTopic, givenToTopic, own, defaults, given }
}

export async function createQueue(
  requests: AdminRequests,
  groupId: string,
  queue: NewQueue,
  options: AdminOptions,
  mergesPriorities = false,
): Promise<CreatedQueue> {
  const prepared = await prepare(requests, groupId, queue, options)
  const { isNew, deadLetterTopic, givenToTopic, own, defaults, given } = prepared
  const call = { ...prepared.call, mergesPriorities }
  const { topic } = call
  const { partitions, replicationFactor } = queue
  const group = { type: 'group', name: groupId } as const
  const configs = { ...queueTopicConfigs([groupId]), ...givenToTopic }
  const topicOwn = (await create(call, { name: topic, partitions, replicationFactor, configs }))
    ? configs
    : await onceKnown(call, () => adoptTopic(call, givenToTopic))
  const createDeadLetterTopic = async (name: string): Promise<void> => {
    const tiering = tieringOf(topicOwn)
    if (
      await create(call, {
        name,
        partitions: 1,
        replicationFactor,
        configs: { ...DEAD_LETTER_CONFIGS, ...tiering },
      })
    )
      return
    if (name === ownDeadLetterTopic(groupId)) await followTiering(call, name, tiering)
    await warnIfCompacted(requests.cluster, name)
  }
  const wanted = settingsFrom({ ...own, ...given })
  if (deadLetterTopic !== '') await createDeadLetterTopic(deadLetterTopic)
  await createExtraTopics(call, wanted, topicOwn, givenToTopic)
  const hasChanged = await change(call, group, own, defaults, given)
  const { deadLetterTopic: former = '' } = settingsFrom(own)
  if (deadLetterTopic === '' && former !== '') warnOfDropping(requests.cluster, groupId, former)
  if (!isNew && !mergesPriorities)
    await warnOfStrandedJobs(requests, groupId, settingsFrom(own), wanted, options)
  // Read the configs again, because a concurrent call may have set a value where this call had only a default.
  const final = settingsFrom({ ...defaults, ...(hasChanged ? await ownConfigs(call, group) : own), ...given })
  await onceKnown(call, () => storePositions(call, final.from))
  await startPriorities(call, wanted)
  return { groupId, topic, deadLetterTopic: final.deadLetterTopic ?? '', isNew }
}

/** Creates a topic that is marked as the queue's own. @returns False if the topic existed. */
async function create({ requests, groupId, options }: Call, topic: NewTopic): Promise<boolean> {
  const configs = { ...topic.configs, [QUEUE_OWNER_CONFIG]: groupId }
  return (await createTopics(requests, [{ ...topic, configs }], { ...options, ifNotExists: true })).length > 0
}

/** Gives an existing queue these priorities and outcomes, with their topics. It changes no other setting. */
export async function extendQueue(
  requests: AdminRequests,
  queue: {
    readonly groupId: string
    readonly topic: string
    readonly priorities: readonly string[]
    readonly hasOutcomes: boolean
  },
  options: AdminOptions,
): Promise<void> {
  const { groupId, topic, priorities, hasOutcomes: outcomes } = queue
  const call = {
    requests,
    options,
    groupId,
    topic,
    mergesPriorities: true,
    attempted: `Cannot add priorities or outcomes to queue '${groupId}'`,
  }
  const group = { type: 'group', name: groupId } as const
  const given = groupConfigsOf({
    ...(priorities.length > 1 && { priorities }),
    ...(outcomes && { outcomes }),
  })
  const own = await ownConfigs(call, group)
  const dryRun = { ...call, options: { ...options, validateOnly: true } }
  await change(dryRun, group, own, {}, given).catch((error: unknown) => explainRefusal(call, error))
  await createExtraTopics(
    call,
    { priorities, outcomes },
    await ownConfigs(call, { type: 'topic', name: topic }),
    {},
  )
  await startPriorities(call, { priorities })
  // Store the settings last, so that a process that sees them also finds the topics.
  await change(call, group, own, {}, given)
}

/** Creates a topic for each priority, configured like the queue's own topic, and the outcome topic. Existing ones follow its tiering. */
async function createExtraTopics(
  call: Call,
  settings: Partial<QueueSettings>,
  topicOwn: Configs,
  givenToTopic: Configs,
): Promise<void> {
  const { requests, options, groupId, topic } = call
  const names = namesOf(queueTopics(groupId, settings), 'priority')
  if (names.length === 0 && settings.outcomes !== true) return
  const [described] = await onceKnown(call, () => describeTopics(requests, [topic], options))
  const replicationFactor = described!.partitions[0]!.replicas.length
  const inherited = Object.entries<Configs[string]>({
    ...TOPIC_DEFAULTS,
    ...topicOwn,
    [RETAINING_GROUPS]: groupId,
  })
  const configs = Object.fromEntries(
    inherited.flatMap(([name, value]) => (value === null ? [] : [[name, value]])),
  )
  const tiering = tieringOf(topicOwn)
  // Other queues that read the main topic have no position in a priority's topic, so listing them would stop its retention.
  const given = Object.fromEntries(
    Object.entries(givenToTopic).filter(([name, value]) => name !== RETAINING_GROUPS || value === ''),
  )
  for (const name of names) {
    const partitions = described!.partitions.length
    if (await create(call, { name, partitions, replicationFactor, configs })) continue
    await onceKnown(call, () => adoptTopic({ ...call, topic: name }, given))
    await followTiering(call, name, tiering)
  }
  if (settings.outcomes === true) {
    const name = outcomeTopic(groupId)
    // Leave out the local limits, which are invalid if they exceed the short retention of outcomes.
    const own = { ...OUTCOME_CONFIGS, ...(TIERED in tiering && { [TIERED]: 'true' }) }
    if (!(await create(call, { name, partitions: 1, replicationFactor, configs: own })))
      await followTiering(call, name, tiering)
  }
}

/**
 * Stores start positions for the priority topics. They start at the beginning regardless of the queue's `from`, because jobs may be
 * added before a worker knows of the priority.
 */
async function startPriorities(call: Call, settings: Partial<QueueSettings>): Promise<void> {
  for (const topic of namesOf(queueTopics(call.groupId, settings), 'priority'))
    await onceKnown(call, () => storePositions({ ...call, topic }, 'beginning', true))
}

/** Rewrites the error of Kafka, which reports only an unknown config or request. */
async function explainRefusal({ requests, options, attempted }: Call, error: unknown): Promise<never> {
  if (!(error instanceof ClientError) || !UNSUPPORTED.has(error.code)) throw error
  if (await isMillraceCluster(requests, attempted, options)) throw error
  const cause =
    "the broker is Apache Kafka or another product, which lacks Millrace's queue settings for delays, retry backoff, deduplication and retention. If it has share groups (Kafka 4.2 or later), create the topic with createTopics and use client.queue() without them"
  throw new ClientError(error.code, `${attempted}: ${cause}`, { cause: error })
}

async function exists({ requests, attempted, groupId, options }: Call): Promise<boolean> {
  try {
    await forEachGroup(requests, attempted, [groupId], options, (coordinator) =>
      describeShareGroup(requests, coordinator, options),
    )
    return true
  } catch (error) {
    if (!hasCode(error, 'GROUP_ID_NOT_FOUND') || String(error).includes('not a share group')) throw error
    return false
  }
}

async function ownConfigs(
  { requests, options }: Call,
  resource: ConfigResource,
): Promise<Record<string, string | null>> {
  const [described] = await describeConfigs(requests, [resource], options)
  const own = described!.configs.filter(({ source }) => source === resource.type)
  return Object.fromEntries(own.map(({ name, value }) => [name, value]))
}

/**
 * Applies the given configs, and the defaults that the resource lacks. The controller decides which defaults are missing, because
 * another call may have set a config since `own` was read.
 *
 * @returns Whether there was anything to do.
 */
async function change(
  call: Call,
  resource: Resource,
  own: Configs,
  defaults: Configs,
  given: Configs,
): Promise<boolean> {
  const forGiven = (name: string): number =>
    name === PRIORITIES && call.mergesPriorities === true ? OPERATIONS.merge : OPERATIONS.set
  const operations = Object.entries({ ...defaults, ...own, ...given })
    .filter(([name, value]) => String(own[name] ?? null) !== String(value))
    .map(([name, value]) =>
      value === null
        ? { name, configOperation: OPERATIONS.delete, value }
        : {
            name,
            configOperation: name in given ? forGiven(name) : OPERATIONS.setIfAbsent,
            value: String(value),
          },
    )
  if (operations.length === 0) return false
  await alter(call, resource, operations)
  return true
}

async function alter(
  { requests, options, attempted }: Call,
  { type, name }: Resource,
  configs: readonly Operation[],
): Promise<void> {
  const { responses } = await requests.change('IncrementalAlterConfigs', attempted, options, (_, ready) => ({
    resources: [
      {
        resourceType: RESOURCE_TYPES[type],
        resourceName: name,
        configs: configs.map((one) => (isMillrace(ready) ? one : forKafka(one))),
      },
    ],
    validateOnly: options.validateOnly ?? false,
  }))
  throwFailures(
    attempted,
    failuresOf(responses, () => [name, attempted, type === 'topic' ? { topic: name } : {}]),
  )
}

/**
 * Replaces Millrace's own operations with `set` for Kafka. Kafka rejects an unknown operation with UNKNOWN_SERVER_ERROR, which would hide the real
 * problem of unknown configs.
 */
function forKafka(operation: Operation): Operation {
  const isOwn = operation.configOperation >= OPERATIONS.setIfAbsent
  return isOwn ? { ...operation, configOperation: OPERATIONS.set } : operation
}

export function isMillrace(ready: ReadyLink): boolean {
  return ready.serves('DrainBroker')
}

/** Configures the topic for the queue, and adds the queue to its `retention.share.groups`. @returns The topic's own configs. */
async function adoptTopic(call: Call, given: Configs): Promise<Configs> {
  const { groupId, topic } = call
  const resource = { type: 'topic', name: topic } as const
  const own = await ownConfigs(call, resource)
  await change(call, resource, own, TOPIC_DEFAULTS, given)
  // Use the append operation, so that two queues that are added at the same time both end up in the list.
  if (!(RETAINING_GROUPS in given) && own[RETAINING_GROUPS]?.split(',').includes(groupId) !== true)
    await alter(call, resource, [
      { name: RETAINING_GROUPS, configOperation: OPERATIONS.append, value: groupId },
    ])
  return { ...own, ...given }
}

function tieringOf(configs: Configs): Record<string, string> {
  if (String(configs[TIERED]).trim().toLowerCase() !== 'true') return {}
  return Object.fromEntries(
    TIERING_CONFIGS.flatMap((name) =>
      (configs[name] ?? null) === null ? [] : [[name, String(configs[name])]],
    ),
  )
}

/** Tiers an existing topic of a queue whose main topic was tiered later. A topic with its own `remote.storage.enable` is left alone. */
async function followTiering(call: Call, name: string, tiering: Configs): Promise<void> {
  if (!(TIERED in tiering)) return
  const resource = { type: 'topic', name } as const
  try {
    const own = await onceKnown(call, () => ownConfigs(call, resource))
    if (TIERED in own) return
    await change(call, resource, own, tiering, {}).catch((error: unknown) => {
      if (!hasCode(error, 'INVALID_CONFIG')) throw error
      // The main topic's local limits may exceed this topic's retention.
      return change(call, resource, own, { [TIERED]: 'true' }, {})
    })
  } catch (error) {
    // Ignore these errors; health notes the topic. Creating a queue needs no permission to alter its existing topics, and a
    // topic's other configs may forbid tiering.
    if (!hasCode(error, 'TOPIC_AUTHORIZATION_FAILED') && !hasCode(error, 'INVALID_CONFIG')) throw error
  }
}

/**
 * Stores a start position for each partition that has none, so that the queue is listed with its depth.
 *
 * @param asDelivery - Sends each position as a whole delivery state. In that form, the coordinator accepts a partition's first
 * position even while workers run.
 */
async function storePositions(
  call: Call,
  from: QueueSettings['from'] = 'end',
  asDelivery = false,
): Promise<void> {
  const { requests, options, attempted, groupId, topic } = call
  const [described] = await describeTopics(requests, [topic], options)
  const [stored] = await forEachGroup(requests, attempted, [groupId], options, (coordinator) =>
    describePartitions(requests, coordinator, options),
  )
  const started = new Set(
    stored!
      .filter((each) => each.topic === topic && each.startOffset !== null)
      .map(({ partition }) => partition),
  )
  const missing = described!.partitions.filter(({ partition }) => !started.has(partition))
  if (missing.length === 0) return
  const at = from === 'end' ? 'latest' : 'earliest'
  const offsets = await listOffsets(
    requests,
    missing.map(({ partition }) => ({ topic, partition, at })),
    options,
  )
  const partitions = offsets.map(({ partition, offset }) => ({
    partitionIndex: partition,
    // Store no offset for `by_duration`, because the duration is measured from the first fetch.
    startOffset: from.startsWith('by_duration:') ? NO_OFFSET : (offset ?? NO_OFFSET),
    ...(asDelivery && { delivery: { nextOffset: offset ?? 0, deadLetteredCount: 0, ranges: [], spans: [] } }),
  }))
  try {
    const { responses } = await changeEmptyGroup(
      requests,
      groupId,
      attempted,
      options,
      (coordinator, timeoutMs) =>
        coordinator.request(
          'AlterShareGroupOffsets',
          () => ({ groupId, topics: [{ topicName: topic, partitions }], keepsPositions: true }),
          { timeoutMs, signal: options.signal },
        ),
    )
    throwFailures(
      attempted,
      failuresOf(
        responses.flatMap((each) => each.partitions),
        () => [topic, attempted, { topic }],
      ),
    )
  } catch (error) {
    // A queue with active workers is not an error, because the workers store the positions. Until they do, the queue's jobs cannot
    // be looked up, so try the form that the coordinator accepts.
    if (!hasCode(error, 'NON_EMPTY_GROUP')) throw error
    if (!asDelivery && !from.startsWith('by_duration:')) await storePositions(call, from, true)
  }
}

async function onceKnown<T>({ requests, attempted, options }: Call, step: () => Promise<T>): Promise<T> {
  for (let count = 1; ; count++) {
    try {
      return await step()
    } catch (error) {
      if (count === LOOKUPS_MAX || !hasCode(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    }
    await pause(requests.cluster.ports.clock, LOOKUP_PAUSE_MS, attempted, options.signal)
  }
}

function hasCode(error: unknown, code: ClientError['code']): boolean {
  return error instanceof ClientError && error.code === code
}
