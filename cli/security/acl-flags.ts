/** The flags that all `millrace acl` commands share, and the ACLs or filters that they stand for. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import type { AclBinding, AclFilter, AclOperation, AclResourceType } from '../../src/index.ts'
import { findAclMistake } from '../../src/inspection/typing-mistakes.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'

export interface AclFlags {
  readonly user?: readonly string[]
  readonly topic?: readonly string[]
  readonly subject?: readonly string[]
  readonly group?: readonly string[]
  readonly transactionalId?: readonly string[]
  readonly key?: readonly string[]
  readonly cluster?: boolean
  readonly prefixed?: boolean
  readonly operation?: readonly AclOperation[]
  readonly allow?: boolean
  readonly deny?: boolean
  readonly host?: readonly string[]
}

type Resource = Pick<Required<AclBinding>, 'resourceType' | 'resourceName' | 'patternType'>

const OPERATIONS: readonly AclOperation[] = [
  'ALL',
  'READ',
  'WRITE',
  'CREATE',
  'DELETE',
  'ALTER',
  'DESCRIBE',
  'DESCRIBE_CONFIGS',
  'ALTER_CONFIGS',
  'CLUSTER_ACTION',
  'IDEMPOTENT_WRITE',
]

export function addAclFlags(command: Command): Command {
  return command
    .option('--user <name>', "user, or '*' for everyone (repeatable)", append)
    .option('--topic <name>', "topic, or '*' for all (repeatable)", append)
    .option('--subject <name>', "schema subject, or '*' for all (repeatable)", append)
    .option('--group <id>', "group, or '*' for all (repeatable)", append)
    .option('--transactional-id <id>', "transactional ID, or '*' for all (repeatable)", append)
    .option('--key <key>', "key of the key store, or '*' for all; locks need --prefixed (repeatable)", append)
    .option('--cluster', 'the cluster')
    .option('--prefixed', 'the resource names are prefixes')
    .option('--operation <names>', 'operations, such as read,write or all (repeatable)', parseOperations)
    .addOption(new Option('--allow', 'ACLs that allow (the default for add)').conflicts('deny'))
    .option('--deny', 'ACLs that deny')
    .option('--host <address>', 'IP address of the client (repeatable)', append)
}

/** One ACL for each combination of user, resource, operation and host. */
export function bindingsOf(flags: AclFlags): Required<AclBinding>[] {
  const { user: users = [], operation: operations = [], host: hosts = ['*'] } = flags
  const resources = resourcesOf(flags)
  if (users.length === 0 || operations.length === 0 || resources.length === 0) {
    throw new CommandError(
      EXIT.usage,
      'Cannot add ACLs: a user, a resource and an operation are required',
      'For example: millrace acl add --user alice --topic orders --operation read',
    )
  }
  const permission = flags.deny === true ? 'DENY' : 'ALLOW'
  const acls = users.flatMap((user): Required<AclBinding>[] =>
    resources.flatMap((resource) =>
      operations.flatMap((operation) =>
        hosts.map((host) => ({ principal: principalOf(user), permission, operation, ...resource, host })),
      ),
    ),
  )
  const mistake = acls.map(findAclMistake).find((found) => found !== null)
  if (mistake !== undefined) throw new CommandError(EXIT.usage, `Cannot add ACLs: ${mistake}`)
  return acls
}

/** Converts the flags to ACL filters. @param plainNames - The pattern type to use for resource names if `--prefixed` is not given. */
export function filtersOf(flags: AclFlags, plainNames: 'LITERAL' | 'MATCH'): AclFilter[] {
  const alternatives: AclFilter[][] = [
    flags.prefixed === true ? [{ patternType: 'PREFIXED' }] : [],
    flags.allow === true ? [{ permission: 'ALLOW' }] : [],
    flags.deny === true ? [{ permission: 'DENY' }] : [],
    (flags.user ?? []).map((user) => ({ principal: principalOf(user) })),
    (flags.operation ?? []).map((operation) => ({ operation })),
    (flags.host ?? []).map((host) => ({ host })),
    resourcesOf(flags).map((resource) =>
      resource.patternType === 'LITERAL' ? { ...resource, patternType: plainNames } : resource,
    ),
  ]
  let filters: AclFilter[] = [{}]
  for (const choices of alternatives) {
    if (choices.length > 0)
      filters = filters.flatMap((filter) => choices.map((choice) => ({ ...filter, ...choice })))
  }
  return filters
}

function resourcesOf(flags: AclFlags): Resource[] {
  const patternType = flags.prefixed === true ? 'PREFIXED' : 'LITERAL'
  const named = (resourceType: AclResourceType, names: readonly string[] = []): Resource[] =>
    names.map((resourceName) => ({ resourceType, resourceName, patternType }))
  const cluster: Resource = { resourceType: 'CLUSTER', resourceName: 'kafka-cluster', patternType: 'LITERAL' }
  return [
    ...named('TOPIC', flags.topic),
    ...(flags.subject ?? []).map((name): Resource => ({
      resourceType: 'TOPIC',
      resourceName: `@subjects/${name === '*' ? '' : name}`,
      patternType: name === '*' ? 'PREFIXED' : patternType,
    })),
    ...named('GROUP', flags.group),
    ...named('TRANSACTIONAL_ID', flags.transactionalId),
    ...named('TOPIC', flags.key).map(keyResource),
    ...(flags.cluster === true ? [cluster] : []),
  ]
}

/** Converts a key-store key to its ACL resource: a topic name with the prefix `@keys/`, which no real topic can have. */
function keyResource(resource: Resource): Resource {
  return resource.resourceName === '*'
    ? { ...resource, resourceName: '@keys/', patternType: 'PREFIXED' }
    : { ...resource, resourceName: `@keys/${resource.resourceName}` }
}

/** Detects a name such as `orders*`. The broker would accept it as a literal name, and the ACL would match nothing. */
function principalOf(user: string): string {
  return user.startsWith('User:') ? user : `User:${user}`
}

function append(text: string, previous: readonly string[] = []): readonly string[] {
  if (text === '') throw new InvalidArgumentError('Expected a value that is not empty.')
  return [...previous, text]
}

export function parseOperations(
  text: string,
  previous: readonly AclOperation[] = [],
): readonly AclOperation[] {
  const letters = (name: string): string => name.replace(/[-_ ]/g, '').toUpperCase()
  const operations = text.split(',').map((word) => {
    const operation = OPERATIONS.find((known) => letters(known) === letters(word))
    if (operation !== undefined) return operation
    throw new InvalidArgumentError(
      `Expected any of ${OPERATIONS.join(', ').toLowerCase().replaceAll('_', '-')}.`,
    )
  })
  return [...previous, ...operations]
}
