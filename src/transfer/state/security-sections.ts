/** The sections for users, quotas and ACLs. A restore only adds what the cluster lacks; it replaces and deletes nothing. */
import { groupBy } from '../../base/group-by.ts'
import type { AclBinding } from '../../client/admin/admin-acls.ts'
import type { QuotaDescription, QuotaEntity } from '../../client/admin/admin-quotas.ts'
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { StoredCredential } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import type { ScramMechanism } from '../../security/sasl/scram.ts'
import { counted } from '../reporter.ts'
import { codeOf } from '../transfer-error.ts'
import { count, InvalidField, list, object, string } from './fields.ts'
import type { BackupSection } from './sections.ts'

const ACLS_PER_REQUEST = 1000
const NAMES_SHOWN = 5
const KEY_BYTES: Readonly<Record<ScramMechanism, number>> = { 'SCRAM-SHA-256': 32, 'SCRAM-SHA-512': 64 }
const RESOURCE_TYPES = ['TOPIC', 'GROUP', 'CLUSTER', 'TRANSACTIONAL_ID', 'DELEGATION_TOKEN', 'USER'] as const
const OPERATIONS = [
  ...([
    'ALL',
    'READ',
    'WRITE',
    'CREATE',
    'DELETE',
    'ALTER',
    'DESCRIBE',
    'CLUSTER_ACTION',
    'DESCRIBE_CONFIGS',
  ] as const),
  ...(['ALTER_CONFIGS', 'IDEMPOTENT_WRITE', 'CREATE_TOKENS', 'DESCRIBE_TOKENS', 'TWO_PHASE_COMMIT'] as const),
]

/** With its bytes in base64. */
export type SavedCredential = Pick<StoredCredential, 'name' | 'mechanism' | 'iterations'> &
  Readonly<Record<'salt' | 'storedKey' | 'serverKey', string>>

export const usersSection: BackupSection<SavedCredential[]> = {
  name: 'users',
  isSecurity: true,
  async save(client, options) {
    // First, so that a cluster without users never gives a note about the export.
    const users = await ifPresent(client.admin().listUsers(options))
    return users === null ? null : exportCredentials(client, options)
  },
  parse: (value, at) =>
    list(value, at, (item, path) => {
      const fields = object(item, path)
      const mechanism = choice(fields['mechanism'], `${path}.mechanism`, ['SCRAM-SHA-256', 'SCRAM-SHA-512'])
      const keyBytes = KEY_BYTES[mechanism]
      return {
        name: string(fields['name'], `${path}.name`),
        mechanism,
        iterations: count(fields['iterations'], `${path}.iterations`, 4096, 16_384),
        salt: base64(fields['salt'], `${path}.salt`, 1, 128),
        storedKey: base64(fields['storedKey'], `${path}.storedKey`, keyBytes, keyBytes),
        serverKey: base64(fields['serverKey'], `${path}.serverKey`, keyBytes, keyBytes),
      }
    }),
  describe: (saved) => counted(new Set(saved.map(({ name }) => name)).size, 'user'),
  async check(client, _saved, options) {
    await exportCredentials(client, options)
  },
  findConflicts: async (client, saved, options) =>
    keptNote('password', (await compareUsers(client, saved, options)).differing),
  async restore(client, saved, options) {
    await importCredentials(client, (await compareUsers(client, saved, options)).missing, options)
  },
}

export const quotasSection: BackupSection<QuotaDescription[]> = {
  name: 'quotas',
  isSecurity: true,
  save: (client, options) => ifPresent(client.admin().describeQuotas({}, options)),
  parse: (value, at) =>
    list(value, at, (item, path) => {
      const fields = object(item, path)
      const name = (key: string): string | null | undefined =>
        fields[key] === undefined || fields[key] === null
          ? fields[key]
          : string(fields[key], `${path}.${key}`)
      const limit = (key: string): number | null => {
        const found = fields[key]
        if (found === null || (typeof found === 'number' && found > 0)) return found
        throw new InvalidField(`${path}.${key}`, 'a positive number or null')
      }
      return {
        user: name('user'),
        clientId: name('clientId'),
        producerByteRate: limit('producerByteRate'),
        consumerByteRate: limit('consumerByteRate'),
        requestPercentage: limit('requestPercentage'),
      }
    }),
  describe: (saved) => counted(saved.length, 'quota'),
  check: (client, saved, options) => addQuotas(client, saved, { ...options, validateOnly: true }),
  findConflicts: async (client, saved, options) =>
    keptNote('quota', (await compareQuotas(client, saved, options)).differing),
  restore: addQuotas,
}

export const aclsSection: BackupSection<Required<AclBinding>[]> = {
  name: 'acls',
  isSecurity: true,
  save: (client, options) => ifPresent(client.admin().describeAcls({}, options)),
  parse: (value, at) =>
    list(value, at, (item, path) => {
      const fields = object(item, path)
      return {
        principal: string(fields['principal'], `${path}.principal`),
        resourceType: choice(fields['resourceType'], `${path}.resourceType`, RESOURCE_TYPES),
        resourceName: string(fields['resourceName'], `${path}.resourceName`),
        patternType: choice(fields['patternType'], `${path}.patternType`, ['LITERAL', 'PREFIXED']),
        operation: choice(fields['operation'], `${path}.operation`, OPERATIONS),
        permission: choice(fields['permission'], `${path}.permission`, ['ALLOW', 'DENY']),
        host: string(fields['host'], `${path}.host`),
      }
    }),
  describe: (saved) => counted(saved.length, 'ACL'),
  async check(client, _saved, options) {
    await client.admin().describeAcls({}, options)
  },
  async restore(client, saved, options) {
    // An ACL on the cluster can end this user's right to add more. No grant may apply before the denials that limit it.
    const [onCluster, others] = [true, false].map((isOnCluster) =>
      saved
        .filter(({ resourceType }) => (resourceType === 'CLUSTER') === isOnCluster)
        .sort((a, b) => Number(a.permission === 'ALLOW') - Number(b.permission === 'ALLOW')),
    )
    for (const waiting of [others!, onCluster!])
      while (waiting.length > 0) await client.admin().createAcls(waiting.splice(0, ACLS_PER_REQUEST), options)
  },
}

export function importCredentials(
  client: Client,
  saved: readonly SavedCredential[],
  options: AdminOptions,
): Promise<void> {
  const decoded = saved.map((credential) => ({
    ...credential,
    salt: Buffer.from(credential.salt, 'base64'),
    storedKey: Buffer.from(credential.storedKey, 'base64'),
    serverKey: Buffer.from(credential.serverKey, 'base64'),
  }))
  return new BackupClient(client).importCredentials(decoded, options)
}

async function exportCredentials(client: Client, options: AdminOptions): Promise<SavedCredential[]> {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
  return (await new BackupClient(client).exportCredentials(options)).map(
    ({ name, mechanism, iterations, salt, storedKey, serverKey }) => ({
      name,
      mechanism,
      iterations,
      salt: text(salt),
      storedKey: text(storedKey),
      serverKey: text(serverKey),
    }),
  )
}

interface Comparison<T> {
  readonly missing: T[]
  /** The names of those that exist with other values. */
  readonly differing: string[]
}

/** A user with another password gets no saved credential: its old password would work again with the other mechanism. */
async function compareUsers(
  client: Client,
  saved: readonly SavedCredential[],
  options: AdminOptions,
): Promise<Comparison<SavedCredential>> {
  const existing = groupBy(await exportCredentials(client, options), ({ name }) => name)
  const comparison: Comparison<SavedCredential> = { missing: [], differing: [] }
  for (const [name, credentials] of groupBy(saved, (credential) => credential.name)) {
    const savedKeys = credentials.map(({ storedKey }) => storedKey)
    const keys = (existing.get(name) ?? []).map(({ storedKey }) => storedKey)
    if (keys.some((key) => !savedKeys.includes(key))) comparison.differing.push(JSON.stringify(name))
    else comparison.missing.push(...credentials.filter(({ storedKey }) => !keys.includes(storedKey)))
  }
  return comparison
}

async function compareQuotas(
  client: Client,
  saved: readonly QuotaDescription[],
  options: AdminOptions,
): Promise<Comparison<QuotaDescription>> {
  const entityOf = ({ user, clientId }: QuotaEntity): string => JSON.stringify({ user, clientId })
  const limitsOf = (quota: QuotaDescription): string =>
    [quota.producerByteRate, quota.consumerByteRate, quota.requestPercentage].join()
  const described = await client.admin().describeQuotas({}, options)
  const existing = new Map(described.map((quota) => [entityOf(quota), limitsOf(quota)]))
  return {
    missing: saved.filter((quota) => !existing.has(entityOf(quota))),
    differing: saved
      .filter((quota) => (existing.get(entityOf(quota)) ?? limitsOf(quota)) !== limitsOf(quota))
      .map(entityOf),
  }
}

async function addQuotas(
  client: Client,
  saved: readonly QuotaDescription[],
  options: AdminOptions & { readonly validateOnly?: boolean },
): Promise<void> {
  for (const { user, clientId, ...limits } of (await compareQuotas(client, saved, options)).missing)
    await client.admin().alterQuotas({ user, clientId }, limits, options)
}

function keptNote(noun: string, names: readonly string[]): string[] {
  if (names.length === 0) return []
  const shown = names.slice(0, NAMES_SHOWN).join(', ') + (names.length > NAMES_SHOWN ? ', …' : '')
  return [`Keeping ${counted(names.length, noun)} of this cluster instead of the backup's: ${shown}`]
}

/** @returns Null if the list is empty, or the cluster does not have the feature. */
async function ifPresent<T>(listing: Promise<T[]>): Promise<T[] | null> {
  try {
    const items = await listing
    return items.length === 0 ? null : items
  } catch (error) {
    if (['SECURITY_DISABLED', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error))) return null
    throw error
  }
}

function choice<const T extends string>(value: unknown, at: string, choices: readonly T[]): T {
  const found = choices.find((one) => one === value)
  if (found === undefined) throw new InvalidField(at, `one of ${choices.join(', ')}`)
  return found
}

function base64(value: unknown, at: string, bytesMin: number, bytesMax: number): string {
  const bytes = Buffer.from(string(value, at), 'base64')
  if (bytes.toString('base64') === value && bytes.length >= bytesMin && bytes.length <= bytesMax) return value
  throw new InvalidField(at, `${bytesMin} to ${bytesMax} bytes in base64`)
}
