/** Queries about a cluster that backups and mirrors need and that the public client API does not offer. */
import { ZERO_UUID } from '../bytes/uuid.ts'
import { isMillraceCluster } from '../client/admin/admin-features.ts'
import type { AdminRequests } from '../client/admin/admin-requests.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { Admin } from '../client/admin/admin.ts'
import type { Client } from '../client/client.ts'
import type { Clock } from '../env/clock.ts'
import { KEYS_TOPIC } from '../metadata/topic-name.ts'
import { codeOf } from './transfer-error.ts'

export function requestsOf(client: Client): AdminRequests {
  return Admin.requestsOf(client.admin())
}

export function clockOf(client: Client): Clock {
  return requestsOf(client).cluster.ports.clock
}

/** Whether the cluster is Millrace, and not another product. @throws {ClientError} `CLIENT_CLUSTER_TOO_OLD`. */
export function isMillrace(client: Client, attempted: string, options: AdminOptions): Promise<boolean> {
  return isMillraceCluster(requestsOf(client), attempted, options)
}

/**
 * Whether the key store's topic exists. Check this first, because reading the store would create the topic. False if the user
 * may not describe the topic.
 */
export async function hasKeyStore(client: Client, options: AdminOptions): Promise<boolean> {
  const topics = await client.admin().listTopics({ ...options, includeInternal: true })
  return topics.some(({ name, isInternal }) => name === KEYS_TOPIC && isInternal)
}

/**
 * Reads the random ID that the cluster generated at its first start. Unlike a configured cluster ID, it changes if the cluster
 * restarts empty.
 *
 * @returns Null for another product, or a cluster that has no such ID.
 */
export async function readFounding(client: Client, signal?: AbortSignal): Promise<string | null> {
  try {
    const { foundingId } = await requestsOf(client).ask(
      'DescribeCluster',
      'Cannot identify the cluster',
      { signal },
      () => ({ includeClusterAuthorizedOperations: false }),
    )
    return foundingId === ZERO_UUID ? null : foundingId
  } catch (error) {
    if (codeOf(error) === 'CLIENT_UNSUPPORTED_BY_BROKER') return null
    throw error
  }
}

export interface AuthorizerSettings {
  readonly superUsers: readonly string[]
  readonly isOpenWithoutAcls: boolean
}

export async function readAuthorizer(client: Client, options: AdminOptions): Promise<AuthorizerSettings> {
  const admin = client.admin()
  const keys = ['super.users', 'allow.everyone.if.no.acl.found']
  const { brokers } = await admin.describeCluster(options)
  const [described] = await admin.describeConfigs(
    [{ type: 'broker', name: String((brokers.find(({ isFenced }) => !isFenced) ?? brokers[0]!).id) }],
    {
      ...options,
      keys,
    },
  )
  const [superUsers, isOpen] = keys.map((key) => described?.configs.find(({ name }) => name === key)?.value)
  return {
    superUsers: (superUsers ?? '').split(';').map((name) => name.trim()),
    isOpenWithoutAcls: isOpen !== 'false',
  }
}

/** If the user may not read the settings, assumes the least secure ones: access is open without ACLs. */
export function openIfDenied(error: unknown): AuthorizerSettings {
  if (codeOf(error) === 'CLUSTER_AUTHORIZATION_FAILED') return { superUsers: [], isOpenWithoutAcls: true }
  throw error
}
