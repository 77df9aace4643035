/** Creates, lists and deletes ACLs. Control plane. */
import {
  ANY,
  MATCH,
  nameOfCode,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  WILDCARD,
  type Acl,
  type AclMatcher,
} from '../../security/acl.ts'
import { checkList, checkOptions, oneOf, show } from '../check-options.ts'
import { brokerError, ClientError, throwFailures } from '../client-error.ts'
import { failuresOf } from './admin-answers.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'

/** The kind of resource that an ACL protects. */
export type AclResourceType = 'TOPIC' | 'GROUP' | 'CLUSTER' | 'TRANSACTIONAL_ID' | 'DELEGATION_TOKEN' | 'USER'

/** What an ACL allows or denies. */
export type AclOperation =
  | 'ALL'
  | 'READ'
  | 'WRITE'
  | 'CREATE'
  | 'DELETE'
  | 'ALTER'
  | 'DESCRIBE'
  | 'CLUSTER_ACTION'
  | 'DESCRIBE_CONFIGS'
  | 'ALTER_CONFIGS'
  | 'IDEMPOTENT_WRITE'
  | 'CREATE_TOKENS'
  | 'DESCRIBE_TOKENS'
  | 'TWO_PHASE_COMMIT'

/** Allows or denies one operation on a resource pattern. */
export interface AclBinding {
  /** Such as `User:alice`; `User:*` for everyone. */
  readonly principal: string
  readonly operation: AclOperation
  readonly resourceType: AclResourceType
  /** `*` for every resource of the type. The cluster is named `kafka-cluster`. */
  readonly resourceName: string
  /** Default `LITERAL`. */
  readonly patternType?: 'LITERAL' | 'PREFIXED'
  /** Default `ALLOW`. */
  readonly permission?: 'ALLOW' | 'DENY'
  /** The client's IP address. Default `*`, for any. */
  readonly host?: string
}

/** Selects ACLs. An omitted field matches any value. */
export interface AclFilter extends Partial<Omit<AclBinding, 'patternType'>> {
  /** `MATCH` selects every literal, prefixed and wildcard ACL that applies to `resourceName`. */
  readonly patternType?: 'LITERAL' | 'PREFIXED' | 'MATCH'
}

/** The allowed fields. Unknown fields are rejected, because a misspelled one would widen a filter or turn a denial into a grant. */
const FIELDS = {
  principal: true,
  operation: true,
  resourceType: true,
  resourceName: true,
  patternType: true,
  permission: true,
  host: true,
} as const

const EXAMPLE = { principal: 'User:alice', operation: 'READ', resourceType: 'TOPIC', resourceName: 'orders' }

export async function createAcls(
  requests: AdminRequests,
  acls: readonly AclBinding[],
  options: AdminOptions,
): Promise<void> {
  const attempted = 'Cannot create ACLs'
  checkList(attempted, acls, EXAMPLE)
  const creations = acls.map((acl) => {
    checkFields('ACL', acl)
    return {
      resourceType: codeOf('resourceType', ResourceType, acl.resourceType),
      resourceName: acl.resourceName,
      resourcePatternType: codeOf('patternType', PatternType, acl.patternType ?? 'LITERAL'),
      principal: acl.principal,
      host: acl.host ?? WILDCARD,
      operation: codeOf('operation', Operation, acl.operation),
      permissionType: codeOf('permission', Permission, acl.permission ?? 'ALLOW'),
    }
  })
  const { results } = await requests.change('CreateAcls', attempted, options, () => ({ creations }))
  throwItemFailures(attempted, 'Cannot create ACL', acls, results)
}

export async function describeAcls(
  requests: AdminRequests,
  filter: AclFilter,
  options: AdminOptions,
): Promise<Required<AclBinding>[]> {
  const attempted = 'Cannot describe ACLs'
  const request = matcherOf(filter)
  const response = await requests.ask('DescribeAcls', attempted, options, () => request)
  if (response.errorCode !== 0) throw brokerError(attempted, response.errorCode, response.errorMessage)
  return bindingsOf(
    response.resources.flatMap(({ acls, ...resource }) => acls.map((entry) => ({ ...resource, ...entry }))),
  )
}

export async function deleteAcls(
  requests: AdminRequests,
  filters: readonly AclFilter[],
  options: AdminOptions,
): Promise<Required<AclBinding>[]> {
  const attempted = 'Cannot delete ACLs'
  checkList(attempted, filters, {})
  const request = { filters: filters.map(matcherOf) }
  const { filterResults } = await requests.change('DeleteAcls', attempted, options, () => request)
  const results = filterResults.map(
    (result) => result.matchingAcls.find(({ errorCode }) => errorCode !== 0) ?? result,
  )
  throwItemFailures(attempted, 'Cannot delete ACLs matching', filters, results)
  return bindingsOf(filterResults.flatMap(({ matchingAcls }) => matchingAcls))
}

function throwItemFailures(
  attempted: string,
  attemptedItem: string,
  items: readonly AclFilter[],
  results: readonly { readonly errorCode: number; readonly errorMessage: string | null }[],
): void {
  const named = results.map((result, index) => ({
    ...result,
    item: Object.values(items[index] ?? {}).join(' '),
  }))
  throwFailures(
    attempted,
    failuresOf(named, ({ item }) => [item, `${attemptedItem} '${item}'`, {}]),
  )
}

/**
 * Checks that every field is known and is a string. `undefined` is rejected, so that `{ principal: unsetVariable }` does not
 * match every ACL.
 */
function checkFields(what: string, fields: AclFilter): void {
  checkOptions(what, fields, FIELDS)
  for (const [name, value] of Object.entries(fields)) {
    if (typeof value !== 'string')
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `Cannot use the ${what}: ${name} is ${show(value)}, expected a string`,
      )
  }
}

function matcherOf(filter: AclFilter): AclMatcher {
  checkFields('ACL filter', filter)
  return {
    resourceTypeFilter: codeOf('resourceType', ResourceType, filter.resourceType),
    resourceNameFilter: filter.resourceName ?? null,
    patternTypeFilter: codeOf('patternType', { ...PatternType, MATCH }, filter.patternType),
    principalFilter: filter.principal ?? null,
    hostFilter: filter.host ?? null,
    operation: codeOf('operation', Operation, filter.operation),
    permissionType: codeOf('permission', Permission, filter.permission),
  }
}

function codeOf<Name extends string>(
  field: string,
  table: Readonly<Record<Name, number>>,
  name: Name | undefined,
): number {
  return name === undefined ? ANY : table[oneOf(field, name, Object.keys(table) as Name[])]
}

/** Converts ACLs from the wire to bindings, sorted and without duplicates. */
function bindingsOf(acls: readonly Acl[]): Required<AclBinding>[] {
  const bindings = acls.map((acl) => ({
    principal: acl.principal,
    resourceType: nameOf(ResourceType, acl.resourceType),
    resourceName: acl.resourceName,
    patternType: nameOf(PatternType, acl.patternType),
    operation: nameOf(Operation, acl.operation),
    permission: nameOf(Permission, acl.permissionType),
    host: acl.host,
  }))
  return [...new Map(bindings.map((binding) => [JSON.stringify(binding), binding]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, binding]) => binding)
}

function nameOf<Name extends string>(table: Readonly<Record<Name, number>>, code: number): Name {
  const name = nameOfCode(table, code)
  if (name !== undefined) return name
  throw new ClientError('UNSUPPORTED_VERSION', `Cannot read an ACL: unknown code ${code}. Upgrade the client`)
}
