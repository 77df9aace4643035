/** Compares a declared queue with a cluster, and has the cluster validate its change. */
import { replaceRange } from '../../base/arrays.ts'
import type { ConfigEntry } from '../../client/admin/admin-types.ts'

import { alterQueue, createQueue } from '../../client/admin/alter-queue.ts'
import type { Client } from '../../client/client.ts'
import { ClientError } from '../../client/client-error.ts'
import { warnIfCompacted, warnOfDropping } from '../../client/dead-letter-warnings.ts'
import {
  groupConfigsOf,
  SETTING_NAMES,
  settingsOf,
  typeOfSetting,
  type QueueSettings,
} from '../../client/queue-settings.ts'
import { findNamingProblem, newQueueConfigs, TIERED } from '../../queue-model/queue-configs.ts'
import { namesOf, queueTopics } from '../../queue-model/queue-topics.ts'
import { requestsOf } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'
import {
  DeclarationError,
  describeChange,
  located,
  type DeclaredQueue,
  type DeclaredTopic,
  type Difference,
  type Step,
} from './declaration.ts'

export const QUEUE_SETTING_TYPES: ReadonlyMap<string, string> = new Map(
  SETTING_NAMES.map((name) => [name, typeOfSetting(name)]),
)

/** What is planned for a queue's topic. */
export interface QueueTopicPlan {
  readonly declared: DeclaredTopic
  readonly steps: readonly Step[]
  /** The creation of the topic, if the queue's step makes it. */
  readonly withQueue?: readonly Difference[]
  /** The queues that the topic's `retention.share.groups` already lists, so that retention keeps their unfinished jobs. */
  readonly adoptedBy: readonly string[]
}

/** The changes to the topic of one of a queue's priorities. */
export interface PriorityPlan {
  readonly steps: readonly Step[]
  /** The configs of the queue's topic for which this topic has a value of its own. */
  readonly ownKeys: readonly string[]
}

export async function planQueue(
  client: Client,
  declared: DeclaredQueue,
  topicPlan: QueueTopicPlan,
  willExist: (topic: string) => boolean,
  plannedPolicyOf: (topic: string) => string | undefined,
  planPriority: (topic: string) => Promise<PriorityPlan>,
): Promise<Step[]> {
  const { name, topic, settings, path } = declared
  const { partitions, replicationFactor, configs } = topicPlan.declared
  // Pass the configs even if an earlier step sets them, so that no default of `createQueue` replaces a declared value.
  const topicConfigs = Object.fromEntries(
    Array.from(configs).flatMap(([key, { value }]) => (value === null ? [] : [[key, value]])),
  )
  const queue = { ...settings, topic, partitions, replicationFactor, topicConfigs }
  const { isNew, changes, final } = await located(
    declared,
    preview(client, declared),
    namesOfSettings(declared),
  )
  const { deadLetterTopic = '' } = final
  await (isNew ? located(declared, checkMayRead(client, name)) : checkTopic(client, declared))
  const topics = queueTopics(name, final)
  const priorityPlans = await Promise.all(namesOf(topics, 'priority').map(planPriority))
  const prioritySteps = priorityPlans.flatMap(({ steps }) => steps)
  const lacksDeadLetters = deadLetterTopic !== '' && !willExist(deadLetterTopic)
  if (lacksDeadLetters)
    await located(
      { path: [...path, 'deadLetterTopic'] },
      client
        .admin()
        .createTopics([{ name: deadLetterTopic, partitions: 1, replicationFactor }], { validateOnly: true }),
    )
  // Log the warnings about dead letters here. `createQueue` logs them too, but is not called in a dry run or for an unchanged queue.
  const { cluster } = requestsOf(client)
  const former = changes.find(({ setting }) => setting === 'deadLetterTopic')?.from ?? ''
  if (deadLetterTopic === '' && former !== '') warnOfDropping(cluster, name, former)
  if (deadLetterTopic !== '' && !lacksDeadLetters)
    await warnIfCompacted(cluster, deadLetterTopic, plannedPolicyOf(deadLetterTopic))
  const details = isNew
    ? [
        [`topic ${topic}`, ...Object.entries(settings).map(([key, value]) => `${key}=${String(value)}`)].join(
          ', ',
        ),
      ]
    : [
        ...changes.map(({ setting, from, to }) => describeChange(setting, from, to)),
        ...(topicPlan.adoptedBy.includes(name) ? [] : [`topic ${topic} keeps its unfinished jobs`]),
      ]
  const differences: Difference[] = details.map((detail) => ({
    action: isNew ? 'create' : 'change',
    kind: 'queue',
    name,
    detail,
  }))
  replaceRange(differences, 0, 0, topicPlan.withQueue ?? [])
  if (lacksDeadLetters)
    differences.push({
      action: 'create',
      kind: 'topic',
      name: deadLetterTopic,
      detail: `dead letters of queue ${name}`,
    })
  const extras = namesOf(topics, 'priority', 'outcomes')
  for (const extra of extras.filter((one) => !willExist(one)))
    differences.push({ action: 'create', kind: 'topic', name: extra, detail: `for queue ${name}` })
  const changing = new Set(prioritySteps.flatMap((step) => step.differences.map((one) => one.name)))
  const unchanged = extras.filter((one) => willExist(one) && !changing.has(one))
  for (const extra of await findUntiered(client, topicPlan.declared, unchanged))
    differences.push({
      action: 'change',
      kind: 'topic',
      name: extra,
      detail: describeChange(TIERED, 'false', 'true'),
    })
  // Run `createQueue` even if only the topics change: new partitions need a start position, and the other topics inherit the
  // main topic's tiering configs.
  if (differences.length + topicPlan.steps.length + prioritySteps.length === 0) return []
  // `createQueue` sets the configs that it is given on every priority's topic, so omit those that a priority keeps.
  const ownKeys = priorityPlans.flatMap((plan) => plan.ownKeys)
  const shared = Object.fromEntries(
    Object.entries(topicConfigs).filter(
      ([key]) => topicPlan.withQueue !== undefined || !ownKeys.includes(key),
    ),
  )
  const run = (): Promise<unknown> =>
    createQueue(requestsOf(client), name, { ...queue, topicConfigs: shared }, {}, 'apply')
  return [...prioritySteps, { differences, run }]
}

interface Preview {
  readonly isNew: boolean
  /** The settings that the queue would have. */
  readonly final: Partial<QueueSettings>
  readonly changes: readonly { readonly setting: string; readonly from: string | null; readonly to: string }[]
}

/** Finds the settings that would change, and has the cluster validate them. */
async function preview(client: Client, { name, topic, settings }: DeclaredQueue): Promise<Preview> {
  const call = {
    requests: requestsOf(client),
    groupId: name,
    attempted: `Cannot create queue '${name}'`,
    options: {},
  }
  const isNew = await client
    .admin()
    .describeQueues([name])
    .then(
      () => false,
      (error: unknown) => {
        if (codeOf(error) !== 'GROUP_ID_NOT_FOUND' || String(error).includes('not a share group')) throw error
        return true
      },
    )
  const [described] = await client.admin().describeConfigs([{ type: 'group', name }])
  const own = described!.configs.filter(({ source }) => source === 'group')
  const given = groupConfigsOf(
    settings.deadLetterTopic === null ? { ...settings, deadLetterTopic: '' } : settings,
  )
  const stored = Object.fromEntries(own.map((config) => [config.name, config.value]))
  const configs = Object.entries({ ...newQueueConfigs(name), ...stored, ...given }).map(([key, value]) => ({
    name: key,
    value,
  }))
  const final = settingsOf(configs)
  const problem = findNamingProblem(name, [topic], final)
  if (problem !== null) throw new ClientError('CLIENT_BAD_ARGUMENT', `${call.attempted}: ${problem}`)
  const changed = configs.filter((config) => (stored[config.name] ?? null) !== config.value)
  const validation = { ...call, options: { validateOnly: true } }

  if (changed.length > 0) await alterQueue(validation, 'configure', { configs: changed }, true)
  const before = new Map(Object.entries(settingsOf(own)).map(([setting, value]) => [setting, String(value)]))
  const changes = Object.entries(final)
    .map(([setting, value]) => ({ setting, from: before.get(setting) ?? null, to: String(value) }))
    .filter(({ from, to }) => from !== to)
  return { isNew, final, changes }
}

/** Finds the topics among `names` that `createQueue` would tier, because the queue's main topic is or will be tiered. */
async function findUntiered(
  client: Client,
  main: DeclaredTopic,
  names: readonly string[],
): Promise<string[]> {
  if (names.length === 0) return []
  const admin = client.admin()
  // Skip a topic that is missing, that the user may not alter, or whose configs forbid tiering, as `createQueue` does.
  const skip = (error: unknown): null => {
    if (error instanceof ClientError && !error.retriable) return null
    if (error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return null
    throw error
  }
  const entryOf = async (name: string): Promise<ConfigEntry | undefined> =>
    (await admin.describeConfigs([{ type: 'topic', name }], { keys: [TIERED] }).catch(skip))?.[0]?.configs[0]
  const value = main.configs.has(TIERED) ? main.configs.get(TIERED)!.value : (await entryOf(main.name))?.value
  if (value !== 'true') return []
  const untiered: string[] = []
  for (const name of names) {
    const entry = await entryOf(name)
    if (entry?.value !== 'false' || entry.source === 'topic') continue
    const validation = admin.alterConfigs([{ type: 'topic', name, set: { [TIERED]: 'true' } }], {
      validateOnly: true,
    })
    if ((await validation.catch(skip)) !== null) untiered.push(name)
  }
  return untiered
}

/** Checks for READ on the group. Storing a new queue's positions needs that permission, and no validation request checks it. */
async function checkMayRead(client: Client, name: string): Promise<void> {
  const [mayRead] = await client
    .admin()
    .checkPermissions([{ operation: 'READ', resourceType: 'GROUP', resourceName: name }])
  if (mayRead !== true)
    throw new ClientError('GROUP_AUTHORIZATION_FAILED', `creating queue ${name} needs READ on its group`)
}

/** Rejects a declared topic that differs from the existing queue's topic, because `createQueue` would give the queue a second topic. */
async function checkTopic(client: Client, { name, topic, path }: DeclaredQueue): Promise<void> {
  const [described] = await located({ path }, client.admin().describeQueues([name]))
  const topics = new Set(described!.partitions.map((partition) => partition.topic))
  if (topics.size > 0 && !topics.has(topic))
    throw new DeclarationError(
      [...path, 'topic'],
      `queue ${name} has the topic ${[...topics].join(', ')}, not ${topic}. Correct its topic in the file, or delete the queue`,
    )
}

/**
 * Maps each setting's name, and the name of the group config that stores it, to its position in the file. An error may mention
 * either name.
 */
function* namesOfSettings({
  settings,
  path,
}: DeclaredQueue): Iterable<[string, Pick<DeclaredQueue, 'path'>]> {
  for (const setting of Object.keys(settings)) {
    const place = { path: [...path, setting] }
    yield [setting, place]
    for (const key of Object.keys(groupConfigsOf({ [setting]: null }))) yield [key, place]
  }
}
