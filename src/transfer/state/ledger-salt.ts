/**
 * The secret salt for the digests in a mirror's ledger (its record of copied items). The salt stops readers of the ledger from
 * confirming a guessed key name. Each cluster has one salt, which never changes.
 */
import { MIRROR_SALT_KEY } from '../../base/mirror-keys.ts'
import type { Client } from '../../client/client.ts'
import { requestsOf } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'

/** @returns Null if there is none, or if the user may not read it. */
export async function findSalt(client: Client, signal: AbortSignal): Promise<string | null> {
  try {
    return await readSalt(client, signal)
  } catch (error) {
    if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return null
    throw error
  }
}

/** Reads the salt, and creates it if necessary. */
export async function ensureSalt(client: Client, signal: AbortSignal): Promise<string | null> {
  const stored = await readSalt(client, signal)
  if (stored !== null) return stored
  const [key, value] = [MIRROR_SALT_KEY, requestsOf(client).cluster.ports.random.uuid()]
  await client.keys().compareAndSet([{ key, revision: 0 }], [{ key, value }], { signal })
  return readSalt(client, signal)
}

async function readSalt(client: Client, signal: AbortSignal): Promise<string | null> {
  const entry = await client.keys().get(MIRROR_SALT_KEY, { signal })
  return entry && new TextDecoder().decode(entry.value)
}
