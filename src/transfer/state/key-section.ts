/**
 * The key store in a backup: its permanent keys and its revision. Leases, and with them locks and registrations, belong to
 * running processes and are not saved. Nor are keys with a TTL, which a restore would make permanent.
 */
import { MIRROR_KEY_PREFIX } from '../../base/mirror-keys.ts'
import { REVISION_MARGIN } from '../../base/revision-margin.ts'
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import type { KeyEntry } from '../../client/keys/key-types.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/key-limits.ts'
import { hasKeyStore } from '../cluster-queries.ts'
import { inParallel } from '../in-parallel.ts'
import { counted } from '../reporter.ts'
import { TransferError } from '../transfer-error.ts'
import { count, InvalidField, list, object, string } from './fields.ts'
import type { BackupSection } from './sections.ts'

interface SavedKey {
  readonly key: string
  /** Base64. */
  readonly value: string
}

interface SavedKeys {
  readonly revision: number
  readonly keys: readonly SavedKey[]
}

const REVISION_MAX = 2 ** 52 - REVISION_MARGIN
/** Puts that share a commit. */
const PUTS_AT_ONCE = 64
const CONFLICTS_NAMED_MAX = 10
/** They describe mirrored topics, which restore as ordinary ones. */
const UNSAVED_PREFIXES = ['status/', 'switched/'].map((part) => MIRROR_KEY_PREFIX + part)

export const keySection: BackupSection<SavedKeys> = {
  name: 'keys',

  async save(client, options) {
    if (!(await hasKeyStore(client, options))) return null
    const { revision, entries } = await client.keys().list('', callOptions(options))
    const permanent = entries.filter(
      (entry) => isPermanent(entry) && !UNSAVED_PREFIXES.some((prefix) => entry.key.startsWith(prefix)),
    )
    return { revision, keys: permanent.map(({ key, value }) => ({ key, value: value.toString('base64') })) }
  },

  parse(value, at) {
    const { revision, keys } = object(value, at)
    return {
      revision: count(revision, `${at}.revision`, 0, REVISION_MAX),
      keys: list(keys, `${at}.keys`, parseKey),
    }
  },

  describe: ({ keys }) => counted(keys.length, 'key'),

  async check(client, _saved, options) {
    const features = await client.admin().describeFeatures(options)
    if ((features.find(({ name }) => name === 'millrace.version')?.finalizedLevel ?? 0) >= 3) return
    throw new TransferError(
      'failed',
      'Cannot restore the keys: the cluster has no key store',
      'Run `millrace cluster upgrade`, or leave them out with --skip keys',
    )
  },

  async isUsed(client, saved, isResumed, options) {
    if (!(await hasKeyStore(client, options))) return false
    const { revision, entries } = await client.keys().list('', callOptions(options))
    // A restore raises the revision, and then each of its keys adds one.
    const writeCount = revision - saved.revision - REVISION_MARGIN
    const isOwn = isResumed && writeCount >= 0 && writeCount <= entries.length
    return revision > 0 && !isOwn
  },

  async findConflicts(client, { keys }, options) {
    if (!(await hasKeyStore(client, options))) return []
    const { entries } = await client.keys().list('', callOptions(options))
    const existing = new Map<string, KeyEntry<Buffer>>(entries.map((entry) => [entry.key, entry]))
    const kept = keys.filter(
      ({ key, value }) => (existing.get(key)?.value.toString('base64') ?? value) !== value,
    )
    if (kept.length === 0) return []
    const names = kept.slice(0, CONFLICTS_NAMED_MAX).map(({ key }) => JSON.stringify(key))
    return [
      `Keeping the cluster's other value of ${counted(kept.length, 'key')}, such as ${names.join(', ')}`,
    ]
  },

  async restore(client, saved, options) {
    const keys = client.keys()
    const call = callOptions(options)
    // The original cluster has issued more tokens since the backup.
    await keys.raiseRevision(saved.revision + REVISION_MARGIN, call)
    const groups = Array.from({ length: Math.ceil(saved.keys.length / PUTS_AT_ONCE) }, (_, index) =>
      saved.keys.slice(index * PUTS_AT_ONCE, (index + 1) * PUTS_AT_ONCE),
    )
    const create = ({ key, value }: SavedKey): Promise<unknown> =>
      keys.compareAndSet([{ key, revision: 0 }], [{ key, value: Buffer.from(value, 'base64') }], call)
    await inParallel(groups, options.signal ?? new AbortController().signal, (group) =>
      Promise.all(group.map(create)),
    )
  },
}

export function isPermanent({ leaseId, ttlMs }: KeyEntry<unknown>): boolean {
  return leaseId === null && ttlMs === undefined
}

function callOptions({ signal, timeoutMs }: AdminOptions): AdminOptions {
  return { signal, ...(timeoutMs !== undefined && { timeoutMs }) }
}

function parseKey(item: unknown, at: string): SavedKey {
  const fields = object(item, at)
  const key = string(fields['key'], `${at}.key`)
  const { value } = fields
  if (key === '' || Buffer.byteLength(key) > KEY_BYTES_MAX || Buffer.from(key).toString() !== key)
    throw new InvalidField(`${at}.key`, `well-formed text of 1 to ${KEY_BYTES_MAX} bytes`)
  const bytes = typeof value === 'string' ? Buffer.from(value, 'base64') : null
  if (bytes === null || bytes.length > VALUE_BYTES_MAX || bytes.toString('base64') !== value)
    throw new InvalidField(`${at}.value`, `base64 of at most ${VALUE_BYTES_MAX} bytes`)
  return { key, value }
}
