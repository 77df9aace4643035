/** Compares a declared queue with a cluster, and has the cluster validate its change. */
import { previewQueue } from '../../client/admin/create-queue.ts'
import type { Client } from '../../client/client.ts'
import { ClientError } from '../../client/client-error.ts'
import { warnIfCompacted, warnOfDropping } from '../../client/dead-letter-warnings.ts'
import { groupConfigsOf, SETTING_NAMES, typeOfSetting } from '../../client/queue-settings.ts'
import { requestsOf } from '../cluster-queries.ts'
import { extraTopicsOf } from '../extra-topics.ts'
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
  /** The queues that the topic's `retention.share.groups` already lists, so that retention keeps their unfinished jobs. */
  readonly adoptedBy: readonly string[]
}

export async function planQueue(
  client: Client,
  declared: DeclaredQueue,
  topicPlan: QueueTopicPlan,
  willExist: (topic: string) => boolean,
  plannedPolicyOf: (topic: string) => string | undefined,
): Promise<Step[]> {
  const { name, topic, settings, path } = declared
  const { replicationFactor, configs } = topicPlan.declared
  // The earlier step that creates or changes the queue's topic has already set these configs. They are passed again so that no
  // default of `createQueue` replaces a declared value.
  const topicConfigs = Object.fromEntries(
    Array.from(configs).flatMap(([key, { value }]) => (value === null ? [] : [[key, value]])),
  )
  const queue = { ...settings, topic, replicationFactor, topicConfigs }
  const { isNew, changes, deadLetterTopic } = await located(
    declared,
    previewQueue(requestsOf(client), name, queue),
    namesOfSettings(declared),
  )
  await (isNew ? located(declared, checkMayRead(client, name)) : checkTopic(client, declared))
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
  if (lacksDeadLetters)
    differences.push({
      action: 'create',
      kind: 'topic',
      name: deadLetterTopic,
      detail: `dead letters of queue ${name}`,
    })
  for (const extra of extraTopicsOf(name, settings).filter((one) => !willExist(one)))
    differences.push({ action: 'create', kind: 'topic', name: extra, detail: `for queue ${name}` })
  // Run `createQueue` even if only the topic changes: new partitions need a start position, and the dead-letter topic inherits
  // the topic's tiering configs.
  if (differences.length + topicPlan.steps.length === 0) return []
  return [{ differences, run: () => client.admin().createQueue(name, queue) }]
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
