/** Turns the content of a file into a declaration, and reads the passwords that it names. */
import { resolve } from 'node:path'
import { findTextFault } from '../../src/base/decode-text.ts'
import {
  DeclarationError,
  located,
  type Declaration,
  type DeclaredAcl,
  type DeclaredQueue,
  type DeclaredQuota,
  type DeclaredTopic,
  type DeclaredUser,
} from '../../src/transfer/apply/declaration.ts'
import { LIMIT_FIELDS } from '../../src/transfer/state/quota-requests.ts'
import { QUEUE_SETTING_TYPES } from '../../src/transfer/apply/queue-steps.ts'
import type { Context } from '../context.ts'
import { bindingsOf, parseOperations, type AclFlags } from '../security/acl-flags.ts'
import { readSecretFile } from '../security/secret-input.ts'
import { Entry } from './entry.ts'

const LISTS = ['topics', 'queues', 'users', 'acls', 'quotas']
const SIZE_FIELDS = ['partitions', 'replicationFactor']
const QUEUE_TOPIC_FIELDS = [...SIZE_FIELDS, 'deduplicationWindowMs', 'topicConfigs']
const QUEUE_SETTING_NAMES = [...QUEUE_SETTING_TYPES.keys()]
const RESOURCE_FIELDS = ['topic', 'group', 'transactionalId', 'subject', 'key'] as const
const ACL_FIELDS = ['user', ...RESOURCE_FIELDS, 'cluster', 'prefixed', 'operations', 'deny', 'host']
const ENTITY_FIELDS = { user: 'defaultUser', clientId: 'defaultClientId', ip: 'defaultIp' } as const
const PARTITIONS_MAX = 2 ** 31 - 1
const REPLICAS_MAX = 2 ** 15 - 1
/** The limit on expanded ACLs. An entry's lists multiply: four lists of 100 names expand to 100 million ACLs. */
const ACLS_MAX = 1_000_000

type DeclaredAclFlags = AclFlags & Required<Pick<AclFlags, 'user' | 'operation' | 'host' | 'cluster'>>

/** @param directory - The base for relative paths of password files. @throws {DeclarationError} */
export async function readDeclaration(
  content: unknown,
  directory: string,
  environment: Context['environment'],
): Promise<Declaration> {
  if (content === null) throw new DeclarationError([], 'the file is empty')
  const file = new Entry(content, [], [...LISTS, ...anchorFields(content)])
  const topics = unique('topic', file.entries('topics', ['name', ...SIZE_FIELDS, 'configs']) ?? []).map(
    (entry) => topicOf(entry, entry.name(), 'configs'),
  )
  const queueFields = ['name', 'topic', ...QUEUE_TOPIC_FIELDS, ...QUEUE_SETTING_NAMES]
  const topicsByName = new Map(topics.map((topic) => [topic.name, topic]))
  const queues = unique('queue', file.entries('queues', queueFields) ?? []).map((entry) =>
    queueOf(entry, topicsByName),
  )
  const userEntries = file.entries('users', ['name', 'passwordFile', 'passwordEnv', 'password'])
  const users: DeclaredUser[] = []
  for (const entry of unique('user', userEntries ?? []))
    users.push({
      path: entry.path,
      name: entry.name(),
      password: await passwordOf(entry, directory, environment),
    })
  const aclEntries = file.entries('acls', ACL_FIELDS)
  const quotaFields = [...Object.entries(ENTITY_FIELDS).flat(), ...LIMIT_FIELDS]
  return {
    topics: [...topicsByName.values()],
    queues,
    users: userEntries === null ? null : users,
    acls: aclEntries === null ? null : allAclsOf(aclEntries),
    quotas: file.entries('quotas', quotaFields)?.map(quotaOf) ?? null,
  }
}

/** As in Compose files, a top-level field that starts with `x-` is a place for YAML anchors. */
function anchorFields(content: unknown): string[] {
  return Object.keys(Object(content) as object).filter((key) => key.startsWith('x-'))
}

function unique(kind: string, entries: readonly Entry[]): readonly Entry[] {
  const names = new Set<string>()
  for (const entry of entries) {
    if (names.has(entry.name())) throw entry.error('name', `${kind} ${entry.name()} is declared twice`)
    names.add(entry.name())
  }
  return entries
}

function topicOf(entry: Entry, name: string, configsField: string): DeclaredTopic {
  const given = new Entry(
    entry.has(configsField) ? entry.get(configsField) : {},
    [...entry.path, configsField],
    null,
  )
  const configs = new Map(
    given.keys().map((key) => [key, { path: [...given.path, key], value: configOf(given, key) }]),
  )
  if (entry.has('deduplicationWindowMs'))
    configs.set('deduplication.window.ms', {
      path: [...entry.path, 'deduplicationWindowMs'],
      value: String(entry.number('deduplicationWindowMs')),
    })
  return {
    path: entry.path,
    name,
    partitions: entry.count('partitions', PARTITIONS_MAX),
    replicationFactor: entry.count('replicationFactor', REPLICAS_MAX),
    configs,
  }
}

function configOf(configs: Entry, key: string): string | null {
  const value = configs.get(key)
  if (value === null) return null
  const parts: unknown[] = [value].flat()
  if (parts.some((part) => typeof part === 'object'))
    throw configs.error(
      key,
      `${key} must be a value or a list. Write a config with its dots, as in retention.ms: 3600000`,
    )
  return parts.map(String).join()
}

/** Adds the queue's topic to `topics`, unless it is declared there. */
function queueOf(entry: Entry, topics: Map<string, DeclaredTopic>): DeclaredQueue {
  const topic = entry.text('topic') ?? entry.name()
  if (topics.has(topic)) {
    const repeated = QUEUE_TOPIC_FIELDS.find((key) => entry.has(key))
    if (repeated !== undefined)
      throw entry.error(
        repeated,
        `topic ${topic} is declared elsewhere in the file, so set its ${repeated} there`,
      )
  } else topics.set(topic, topicOf(entry, topic, 'topicConfigs'))
  const settings = QUEUE_SETTING_NAMES.filter((key) => entry.has(key)).map((key): [string, unknown] => {
    const value = QUEUE_SETTING_TYPES.get(key) === 'string' ? entry.get(key) : entry.unquoted(key)
    if (value === null) throw entry.error(key, `${key} has no value`)
    return [key, typeof value === 'bigint' ? Number(value) : value]
  })
  return { path: entry.path, name: entry.name(), topic, settings: Object.fromEntries(settings) }
}

async function passwordOf(
  entry: Entry,
  directory: string,
  environment: Context['environment'],
): Promise<string> {
  const sources = 'Name its file with passwordFile, or its variable with passwordEnv'
  if (entry.has('password'))
    throw entry.error('password', `a password cannot be written in this file. ${sources}`)
  const [file, variable] = [entry.text('passwordFile'), entry.text('passwordEnv')]
  if ((file === undefined) === (variable === undefined))
    throw new DeclarationError(entry.path, `user ${entry.name()} needs one password. ${sources}`)
  const field = file === undefined ? 'passwordEnv' : 'passwordFile'
  // Strip a byte order mark and trailing newlines, which a variable often has if it was filled from a file.
  const password =
    file === undefined
      ? (environment[variable!] ?? '').replace(/^\uFEFF|[\r\n]+$/g, '')
      : await located({ path: [...entry.path, field] }, readSecretFile('password', resolve(directory, file)))
  if (password === '')
    throw entry.error(field, `the variable of user ${entry.name()} is not set, or is empty`)
  if (/[\r\n]/.test(password))
    throw entry.error(field, `the password of user ${entry.name()} has more than one line`)
  const fault = findTextFault(password, 'value')
  if (fault !== null)
    throw entry.error(
      field,
      `cannot use the variable of user ${entry.name()}: ${fault.cause}. ${fault.remedy}`,
    )
  return password
}

function allAclsOf(entries: readonly Entry[]): DeclaredAcl[] {
  let count = 0
  const declared = entries.map((entry) => {
    const flags = aclFlagsOf(entry)
    const resources = RESOURCE_FIELDS.reduce(
      (sum, key) => sum + entry.texts(key).length,
      Number(flags.cluster),
    )
    count += flags.user.length * resources * flags.operation.length * flags.host.length
    if (count > ACLS_MAX)
      throw new DeclarationError(
        entry.path,
        'the lists up to here make more than 1,000,000 ACLs. Use prefixed: true or * instead of long lists',
      )
    return { entry, flags }
  })
  return declared.flatMap(({ entry, flags }) => aclsOf(entry, flags))
}

function aclFlagsOf(entry: Entry): DeclaredAclFlags {
  const flags = {
    user: entry.texts('user'),
    ...Object.fromEntries(RESOURCE_FIELDS.map((key) => [key, entry.texts(key)])),
    cluster: entry.flag('cluster'),
    prefixed: entry.flag('prefixed'),
    deny: entry.flag('deny'),
    host: entry.has('host') ? entry.texts('host') : ['*'],
  }
  const operation = entry.texts('operations').flatMap((text) => {
    try {
      return parseOperations(text)
    } catch (error) {
      throw entry.error(
        'operations',
        `unknown operation ${JSON.stringify(text)}. ${(error as Error).message.slice(0, -1)}`,
      )
    }
  })
  return { ...flags, operation }
}

function aclsOf(entry: Entry, flags: AclFlags): DeclaredAcl[] {
  try {
    return bindingsOf(flags).map((acl) => ({ path: entry.path, acl }))
  } catch (error) {
    const { message } = error as Error
    const hint = message.includes('wildcard') ? ". For a prefix, omit the '*' and set prefixed: true" : ''
    throw new DeclarationError(entry.path, message.replace('Cannot add ACLs: ', '') + hint)
  }
}

function quotaOf(entry: Entry): DeclaredQuota {
  const entity = Object.entries(ENTITY_FIELDS).flatMap(([field, defaultField]): [string, string | null][] => {
    const isDefault = entry.flag(defaultField)
    if (isDefault && entry.has(field))
      throw entry.error(defaultField, `${defaultField} cannot be combined with ${field}`)
    return isDefault || entry.has(field) ? [[field, entry.text(field) ?? null]] : []
  })
  const limits = LIMIT_FIELDS.filter((key) => entry.has(key)).map((key) => [key, entry.number(key)!] as const)
  if (entity.length === 0 || limits.length === 0)
    throw new DeclarationError(
      entry.path,
      'a quota needs a user, a clientId or an ip, and a limit such as producerByteRate',
    )
  return { path: entry.path, quota: { ...Object.fromEntries(entity), ...Object.fromEntries(limits) } }
}
