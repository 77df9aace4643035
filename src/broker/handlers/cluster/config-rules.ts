/** Authorization of the config APIs. Every resource type but topics and groups belongs to the cluster. */
import type { Outcome } from '../../../controller/operation.ts'
import { GROUP_RESOURCE, TOPIC_RESOURCE } from '../../../metadata/cluster-image.ts'
import { DELETE_OPERATION, SET_OPERATION } from '../../../metadata/config-codes.ts'
import { shareConfigShape } from '../../../metadata/config-share.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { Access } from '../../authorization/authorizer.ts'
import {
  CLUSTER_DENIED,
  GROUP_DENIED,
  perItem,
  quoteTopic,
  TOPIC_DENIED,
  type Call,
  type Rules,
} from '../rule.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import type { Change as AuditedChange } from '../change-audit.ts'

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

export const configRules: Rules<'DescribeConfigs' | 'AlterConfigs' | 'IncrementalAlterConfigs'> = {
  DescribeConfigs: async ({ access }, request, next) => ({
    results: await perItem(
      request.resources,
      (resource) => deny(access, 'DESCRIBE_CONFIGS', resource),
      async (resources) => (await next({ ...request, resources })).results,
    ),
  }),

  AlterConfigs: async (call, request, next) => ({
    responses: await perItem(
      request.resources,
      (resource) =>
        deny(call.access, 'ALTER_CONFIGS', resource) ?? denyDeadLetterTopic(call.access, resource),
      async (resources) =>
        (await next({ ...request, resources: resources.map((each) => withSetter(call, each)) })).responses,
    ),
  }),

  IncrementalAlterConfigs: async (call, request, next) => ({
    responses: await perItem(
      request.resources,
      (resource) =>
        deny(call.access, 'ALTER_CONFIGS', resource) ?? denyDeadLetterTopic(call.access, resource),
      async (resources) =>
        (await next({ ...request, resources: resources.map((each) => withSetter(call, each)) })).responses,
    ),
  }),
}

function deny(
  access: Access,
  operation: OperationName,
  { resourceType, resourceName }: Resource,
): (Resource & Outcome & { configs: never[] }) | null {
  const result = { resourceType, resourceName, configs: [] }
  if (resourceType === TOPIC_RESOURCE)
    return access.check(operation, 'TOPIC', resourceName) ? null : { ...result, ...TOPIC_DENIED }
  if (resourceType === GROUP_RESOURCE)
    return access.check(operation, 'GROUP', resourceName) ? null : { ...result, ...GROUP_DENIED }
  return access.check(operation, 'CLUSTER') ? null : { ...result, ...CLUSTER_DENIED }
}

interface Change extends Resource {
  readonly configs: readonly {
    readonly name: string
    readonly value: string | null
    readonly configOperation?: number
  }[]
}

/**
 * Denies a change that sets a group's dead-letter topic unless the client has WRITE on that topic, because the group's consumers
 * will write to it.
 */
function denyDeadLetterTopic(
  access: Access,
  { resourceType, resourceName, configs }: Change,
): (Resource & Outcome) | null {
  if (resourceType !== GROUP_RESOURCE) return null
  const denied = configs
    .filter(
      ({ name, configOperation }) =>
        name === shareConfigShape.deadLetterTopic.name && configOperation !== DELETE_OPERATION,
    )
    .map(({ value }) => (value ?? '').trim())
    .find((topic) => topic !== '' && !access.check('WRITE', 'TOPIC', topic))
  if (denied === undefined) return null
  const errorMessage = `Cannot set the dead-letter topic: WRITE on ${quoteTopic(denied)} is required`
  return { resourceType, resourceName, ...TOPIC_DENIED, errorMessage }
}

/**
 * Adds a config entry that records which user set a group's dead-letter topic. Before the partition leader copies a record there,
 * it checks that this user may READ the record's topic. That cannot be checked here, because the group may read other topics
 * later. A user restricted by ACLs or a token's scope cannot supply this entry.
 */
function withSetter<C extends Change>({ context }: Call, change: C): C {
  if (change.resourceType !== GROUP_RESOURCE) return change
  const { deadLetterTopic, copiesDeadLetters, deadLetterSetter } = shareConfigShape
  const configs = change.configs.filter(({ name }) => name !== deadLetterSetter.name)
  const isChoice = configs.some(
    ({ name }) => name === deadLetterTopic.name || name === copiesDeadLetters.name,
  )
  if (isChoice) configs.push({ ...setterEntry(context), configOperation: SET_OPERATION })
  return { ...change, configs }
}

export function setterEntry({ principal, clientHost }: Call['context']): { name: string; value: string } {
  return { name: shareConfigShape.deadLetterSetter.name, value: JSON.stringify({ principal, clientHost }) }
}

/** Builds the audit lines of AlterConfigs and IncrementalAlterConfigs. They list config keys, never values. */
export function configChanges(
  { resources }: RequestOf<'AlterConfigs'>,
  { responses }: ResponseInputOf<'AlterConfigs'>,
): AuditedChange[] {
  const codes = new Map(
    responses.map((each) => [`${each.resourceType} ${each.resourceName}`, each.errorCode]),
  )
  return resources.map(({ resourceType, resourceName, configs }) => ({
    configResourceType: resourceType,
    resourceName,
    keys: configs.map(({ name }) => name).join(','),
    errorCode: codes.get(`${resourceType} ${resourceName}`),
  }))
}
