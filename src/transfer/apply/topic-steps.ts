/** Compares declared topics and queues with a cluster, and has the cluster validate each change. Never deletes one. */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import type { ConfigEntry, NewTopic, TopicListing } from '../../client/admin/admin-types.ts'
import {
  DEAD_LETTER_CONFIGS,
  ownDeadLetterTopic,
  previewQueue,
  QUEUE_TOPIC_CONFIGS,
  queueTopicConfigs,
  TIERING_CONFIGS,
} from '../../client/admin/create-queue.ts'
import type { Client } from '../../client/client.ts'
import { groupConfigsOf, SETTING_NAMES } from '../../client/queue-settings.ts'
import { TOPIC_CONFIGS } from '../../metadata/topic-config.ts'
import { isInternalTopic, topicCollisionKey } from '../../metadata/topic-name.ts'
import { requestsOf } from '../cluster-queries.ts'
import { counted } from '../reporter.ts'
import { DeclarationError, describeChange, located } from './declaration.ts'
import type {
  ApplyOptions,
  Declaration,
  DeclaredQueue,
  DeclaredTopic,
  Difference,
  Step,
} from './declaration.ts'
import { shortensRetention, wordsOf } from './retention.ts'

export const QUEUE_SETTING_NAMES: readonly string[] = SETTING_NAMES

const REQUESTS_AT_ONCE = 8
const RETAINING_GROUPS = 'retention.share.groups'

/** What a topic is to the declared queues. */
interface Role {
  /** Those whose jobs it holds. */
  readonly queues: readonly string[]
  readonly holdsDeadLetters: boolean
  /** What `createQueue` would set on it. */
  readonly defaults: Readonly<Record<string, string | number>>
}

interface TopicPlan {
  readonly declared: DeclaredTopic
  readonly steps: readonly Step[]
  /** Null if the topic exists. */
  readonly creation: NewTopic | null
  /** The queues that the topic already keeps jobs for. */
  readonly adoptedBy: readonly string[]
}

export async function planTopicsAndQueues(
  client: Client,
  { topics, queues }: Declaration,
  options: ApplyOptions,
): Promise<Step[]> {
  if (topics.length === 0) return []
  checkNames(topics)
  const existing = new Map((await client.admin().listTopics()).map((topic) => [topic.name, topic]))
  const plans = await mapConcurrently(topics, REQUESTS_AT_ONCE, (topic) => {
    const role = roleOf(topic.name, queues)
    const declared = withDefaultsForNull(topic, role)
    const found = existing.get(topic.name)
    return found === undefined
      ? planCreation(client, declared, role)
      : planChanges(client, declared, found, role, options)
  })
  // Topics that are valid one by one can exceed the cluster's limits together.
  const creations = plans.flatMap(({ creation }) => creation ?? [])
  if (creations.length > 1)
    await located(
      { path: [] },
      client.admin().createTopics(creations, { validateOnly: true }),
      topics.map((topic) => [topic.name, topic]),
    )
  const byName = new Map(plans.map((plan) => [plan.declared.name, plan]))
  const queueSteps = await mapConcurrently(queues, REQUESTS_AT_ONCE, (queue) =>
    planQueue(client, queue, byName.get(queue.topic)!, (name) => existing.has(name) || byName.has(name)),
  )
  return [...plans.flatMap(({ steps }) => steps), ...queueSteps.flat()]
}

function roleOf(topic: string, declared: readonly DeclaredQueue[]): Role {
  const queues = declared.filter((queue) => queue.topic === topic).map(({ name }) => name)
  const holdsDeadLetters = declared.some(
    ({ name, settings: { deadLetterTopic = ownDeadLetterTopic(name) } }) => deadLetterTopic === topic,
  )
  const defaults = {
    ...(holdsDeadLetters ? DEAD_LETTER_CONFIGS : {}),
    ...(queues.length > 0 ? queueTopicConfigs(queues) : {}),
  }
  return { queues, holdsDeadLetters, defaults }
}

/** For a queue's topics, the default that null restores is that of `createQueue`. */
function withDefaultsForNull(topic: DeclaredTopic, { defaults }: Role): DeclaredTopic {
  const configs = Array.from(topic.configs, ([key, config]) =>
    config.value === null && Object.hasOwn(defaults, key)
      ? ([key, { ...config, value: String(defaults[key]) }] as const)
      : ([key, config] as const),
  )
  return { ...topic, configs: new Map(configs) }
}

function checkNames(topics: readonly DeclaredTopic[]): void {
  const names = new Map<string, string>()
  for (const { name, path } of topics) {
    if (isInternalTopic(name)) throw new DeclarationError(path, `topic ${name} is internal`)
    const other = names.get(topicCollisionKey(name))
    if (other !== undefined)
      throw new DeclarationError(path, `topics ${other} and ${name} differ only in dots and underscores`)
    names.set(topicCollisionKey(name), name)
  }
}

async function planCreation(
  client: Client,
  declared: DeclaredTopic,
  { queues, defaults }: Role,
): Promise<TopicPlan> {
  const { name, partitions, replicationFactor } = declared
  const given = Array.from(declared.configs).flatMap(([key, { value }]) =>
    value === null ? [] : [[key, value] as const],
  )
  const configs = { ...defaults, ...Object.fromEntries(given) }
  const creation = { name, partitions, replicationFactor, configs }
  const admin = client.admin()
  const [valid] = await located(
    declared,
    admin.createTopics([creation], { validateOnly: true }),
    declared.configs,
  )
  const detail = [
    counted(valid?.partitions ?? partitions ?? 1, 'partition'),
    counted(valid?.replicationFactor ?? replicationFactor ?? 1, 'replica'),
    ...given.map(([key, value]) => `${key}=${value}`),
  ].join(', ')
  const step: Step = {
    differences: [{ action: 'create', kind: 'topic', name, detail }],
    run: () => admin.createTopics([creation]),
  }
  return { declared, steps: [step], creation, adoptedBy: queues }
}

async function planChanges(
  client: Client,
  declared: DeclaredTopic,
  found: TopicListing,
  { queues, holdsDeadLetters }: Role,
  { prune }: ApplyOptions,
): Promise<TopicPlan> {
  const { name } = declared
  const admin = client.admin()
  await checkReplicationFactor(client, declared, found)
  const [described] = await located(
    declared,
    admin.describeConfigs([{ type: 'topic', name }], { includeSynonyms: true }),
  )
  const entries = new Map(described!.configs.map((entry) => [entry.name, entry]))
  const adoptedBy = wordsOf(entries.get(RETAINING_GROUPS)?.value ?? '')
  // The configs that `createQueue` sets belong to the queue, also if an application created it.
  const kept = [
    ...(adoptedBy.length + queues.length > 0 ? QUEUE_TOPIC_CONFIGS : []),
    ...(holdsDeadLetters ? [...Object.keys(DEAD_LETTER_CONFIGS), ...TIERING_CONFIGS] : []),
  ]
  const undeclared = [...entries.keys()].filter((key) => prune && !kept.includes(key))
  const wanted = new Map([
    ...undeclared.map((key) => [key, { path: declared.path, value: null }] as const),
    ...declared.configs,
  ])
  const changed = [...wanted].filter(([key, { value }]) => !hasValue(entries.get(key), value))
  const differences = changed.map(([key, { value, path }]): Difference => {
    const entry = entries.get(key)
    const from = entry?.value ?? ''
    const to = value ?? entry?.synonyms.find(({ source }) => source !== 'topic')?.value ?? ''
    return {
      action: value === null ? 'remove' : 'change',
      kind: 'topic',
      name,
      detail: describeChange(key, from, to) + (value === null ? ' (the default)' : ''),
      shortensRetentionAt: shortensRetention(key, from, to) ? path : undefined,
    }
  })
  const set = Object.fromEntries(changed.map(([key, { value }]) => [key, value]))
  // A queue adopts its topic later, which the topic's configs must allow.
  const newQueues = queues.filter((queue) => !adoptedBy.includes(queue))
  const adoption = newQueues.length > 0 ? { [RETAINING_GROUPS]: [...adoptedBy, ...newQueues].join() } : {}
  if (changed.length + newQueues.length > 0)
    await located(
      declared,
      admin.alterConfigs([{ type: 'topic', name, set: { ...adoption, ...set } }], { validateOnly: true }),
      declared.configs,
    )
  const steps: Step[] =
    changed.length === 0
      ? []
      : [{ differences, run: () => admin.alterConfigs([{ type: 'topic', name, set }]) }]
  steps.push(...(await planPartitions(client, declared, found)))
  // A declared list is not added to.
  return {
    declared,
    steps,
    creation: null,
    adoptedBy: declared.configs.has(RETAINING_GROUPS) ? queues : adoptedBy,
  }
}

/** Whether the topic itself has that value, in any spelling. For null: whether it has none. */
function hasValue(entry: ConfigEntry | undefined, value: string | null): boolean {
  if (entry === undefined) return false
  if (entry.source !== 'topic' || value === null) return entry.source !== 'topic' && value === null
  const definition = TOPIC_CONFIGS.find(({ name }) => name === entry.name)
  const meaningOf = (text: string): string => JSON.stringify(definition?.parse(text.trim()) ?? text.trim())
  return meaningOf(entry.value ?? '') === meaningOf(value)
}

async function checkReplicationFactor(
  client: Client,
  declared: DeclaredTopic,
  found: TopicListing,
): Promise<void> {
  const { name, path, replicationFactor = found.replicationFactor } = declared
  if (replicationFactor === found.replicationFactor) return
  // A partition that is being moved has its old and its new replicas.
  const moves = await located(
    declared,
    client.admin().listPartitionReassignments([{ topic: name, partition: 0 }]),
  )
  if (moves.length > 0) return
  throw new DeclarationError(
    [...path, 'replicationFactor'],
    `topic ${name} has ${counted(found.replicationFactor, 'replica')}, not ${replicationFactor}. Change that with \`millrace topic reassign\`, or correct the file`,
  )
}

async function planPartitions(client: Client, declared: DeclaredTopic, found: TopicListing): Promise<Step[]> {
  const { name, partitions: count = found.partitions } = declared
  const path = [...declared.path, 'partitions']
  if (count === found.partitions) return []
  if (count < found.partitions)
    throw new DeclarationError(
      path,
      `topic ${name} has ${found.partitions} partitions, and none can be removed`,
    )
  await located({ path }, client.admin().createPartitions([{ name, count }], { validateOnly: true }))
  const detail = describeChange('partitions', found.partitions, count)
  return [
    {
      differences: [{ action: 'change', kind: 'topic', name, detail }],
      run: () => client.admin().createPartitions([{ name, count }]),
    },
  ]
}

async function planQueue(
  client: Client,
  declared: DeclaredQueue,
  topicPlan: TopicPlan,
  willExist: (topic: string) => boolean,
): Promise<Step[]> {
  const { name, topic, settings, path } = declared
  const { replicationFactor, configs } = topicPlan.declared
  // The topic's step has set them. They are repeated so that no default of `createQueue` replaces a declared value.
  const topicConfigs = Object.fromEntries(
    Array.from(configs).flatMap(([key, { value }]) => (value === null ? [] : [[key, value]])),
  )
  const queue = { ...settings, topic, replicationFactor, topicConfigs }
  const { isNew, changes, deadLetterTopic } = await located(
    declared,
    previewQueue(requestsOf(client), name, queue),
    namesOfSettings(declared),
  )
  const lacksDeadLetters = deadLetterTopic !== '' && !willExist(deadLetterTopic)
  if (lacksDeadLetters)
    await located(
      { path: [...path, 'deadLetterTopic'] },
      client
        .admin()
        .createTopics([{ name: deadLetterTopic, partitions: 1, replicationFactor }], { validateOnly: true }),
    )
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
  if (lacksDeadLetters)
    differences.push({
      action: 'create',
      kind: 'topic',
      name: deadLetterTopic,
      detail: `dead letters of queue ${name}`,
    })
  // New partitions need a position, and the dead letters follow their topic into the bucket.
  if (differences.length + topicPlan.steps.length === 0) return []
  return [{ differences, run: () => client.admin().createQueue(name, queue) }]
}

/** An error names a setting, or the group config that stores it. */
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
