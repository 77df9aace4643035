/**
 * The ledger records which values a mirror has copied, in the target's key store. The mirror overwrites or removes an item only
 * if the ledger lists its value.
 *
 * Under `__mirror/copied/SOURCE-CLUSTER-ID/SECTION/MIRROR/`:
 *   XX         JSON: for each item whose name's digest starts with XX, the digests of the values that the mirror has written
 *   inherited  the digest of the opposite direction's ledger that was merged into this one
 *   source     the founding ID of the source that the items came from; or `doubted` while a mass removal is held (mass-removal-guard.ts)
 *
 * The digests of keys and ACLs are hashed again with a secret salt, and end in `s`. Older digests are converted.
 *
 * A value that cannot be parsed counts as empty, so damage never causes a deletion.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { MIRROR_LEDGER_PREFIX } from '../../base/mirror-keys.ts'
import type { Client } from '../../client/client.ts'
import type { KeyEntry } from '../../client/keys/key-types.ts'
import { hasKeyStore } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'
import { ensureSalt, findSalt } from './ledger-salt.ts'
import type { Round } from './round.ts'

/**
 * The record of copied items is spread over keys of the key store by this many leading hex digits of each item's digest. 256 keys
 * of at most 256 KiB hold about a million items.
 */
const BUCKET_DIGITS = 2
const BUCKET_BYTES_MAX = 256 * 1024
const DIGEST_DIGITS = 20
const INHERITED = 'inherited'
const SOURCE = 'source'
const PUTS_AT_ONCE = 32
/** The kinds of state whose digests are hashed with a secret salt, because their items contain the names of key-store keys. */
const SALTED_SECTIONS = ['keys', 'acls']
const SALTED = /^[0-9a-f]{20}s$/

type Entries = Map<string, readonly string[]>

export function digestOf(value: string | Uint8Array): string {
  return Buffer.from(sha256(typeof value === 'string' ? Buffer.from(value) : value))
    .toString('hex')
    .slice(0, DIGEST_DIGITS)
}

export class MirrorLedger {
  /**
   * The founding ID (a random ID from a cluster's first start) of the source that the items came from, or `doubted` while a mass
   * removal is held. `save` stores it.
   */
  source: string | undefined
  readonly #round: Round
  readonly #section: string
  readonly #prefix: string
  /** The ledger's stored values, by the last part of their key. */
  readonly #stored: Map<string, string>
  readonly #entries: Entries
  readonly #salt: string | null
  #isConverting: boolean
  #inherited: string | undefined

  private constructor(
    round: Round,
    section: string,
    prefix: string,
    keys: readonly KeyEntry<Buffer>[],
    salt: string | null,
  ) {
    this.#salt = salt
    this.#round = round
    this.#section = section
    this.#prefix = prefix
    this.#stored = new Map(
      keys.map(({ key, value }) => [key.slice(prefix.length), new TextDecoder().decode(value)]),
    )
    const entries = parseEntries(keys)
    this.#isConverting = salt !== null && [...entries.keys()].some((name) => !SALTED.test(name))
    this.#entries = this.#isConverting ? withSalt(entries, salt) : entries
    const inherited = this.#stored.get(INHERITED)
    this.#inherited = inherited === undefined ? undefined : salted(inherited, salt)
    this.source = this.#stored.get(SOURCE)
  }

  static async read(round: Round, section: string, isForWriting: boolean): Promise<MirrorLedger> {
    const { source, target, mirror, signal } = round
    const { clusterId } = await source.admin().describeCluster({ signal })
    const prefix = `${prefixOf(clusterId, section)}${encodeURIComponent(mirror)}/`
    const { entries } = await target.keys().list(prefix, { signal })
    const readSalt = isForWriting ? ensureSalt : findSalt
    const salt = SALTED_SECTIONS.includes(section) ? await readSalt(target, signal) : null
    return new MirrorLedger(round, section, prefix, entries, salt)
  }

  /** True if the entries are salted but the salt is unavailable. No item then counts as copied. */
  get lacksSalt(): boolean {
    return this.#salt === null && hasSalt(this.#entries)
  }

  /** Returns a salted digest of `text`, which is safe to show to any user. */
  conceal(text: string): string {
    return salted(digestOf(text), this.#salt)
  }

  /**
   * Merges in the ledger (the record of copied items) of the mirror that ran in the opposite direction. Items that the source
   * once copied from the target then count as copies here, so a former primary that becomes a mirror receives the changes that it
   * missed. Each version of that ledger is merged only once, so an item that an operator re-adds to the target is kept.
   *
   * @param current - The IDs and digests of the target's items. The other ledger's digests use a different salt, so it can only
   * be checked for known items.
   * @returns Whether the source has copied from the target since the last call.
   */
  async inherit(current: () => Iterable<readonly [string, string]>): Promise<boolean> {
    const { source, target, isSourceMillrace, signal } = this.#round
    if (!isSourceMillrace || !(await hasKeyStore(source, { signal }))) return false
    const { clusterId } = await target.admin().describeCluster({ signal })
    const listing = await source
      .keys()
      .list(prefixOf(clusterId, this.#section), { signal })
      .catch((error: unknown) => {
        // Continue if the user may not read the records of the mirror in the opposite direction. Items that differ are then
        // reported as conflicts.
        if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return { entries: [] }
        throw error
      })
    const entries = parseEntries(listing.entries)
    const digest = this.conceal(JSON.stringify([...entries]))
    if (entries.size === 0 || digest === this.#inherited) return false
    if (hasSalt(entries)) {
      const salt = await findSalt(source, signal)
      if (salt === null) return false
      const theirs = withSalt(entries, salt)
      for (const [id, value] of current()) {
        const isCopy = theirs.get(salted(digestOf(id), salt))?.includes(salted(value, salt))
        if (isCopy !== undefined)
          add(this.#entries, this.conceal(id), isCopy ? [salted(value, this.#salt)] : [])
      }
    } else for (const [name, values] of withSalt(entries, this.#salt)) add(this.#entries, name, values)
    this.#inherited = digest
    return true
  }

  /** Whether the item was ever copied. */
  has(id: string): boolean {
    return this.#entries.has(this.conceal(id))
  }

  /** Whether this value of the item counts as copied. */
  hasValue(id: string, digest: string): boolean {
    return this.#entries.get(this.conceal(id))?.includes(salted(digest, this.#salt)) === true
  }

  set(id: string, digests: readonly string[]): void {
    this.#entries.set(
      this.conceal(id),
      Array.from(new Set(digests), (digest) => salted(digest, this.#salt)),
    )
  }

  delete(id: string): void {
    this.#entries.delete(this.conceal(id))
  }

  keepOnly(ids: Iterable<string>): void {
    const kept = new Set(Array.from(new Set(ids), (id) => this.conceal(id)))
    for (const name of this.#entries.keys()) if (!kept.has(name)) this.#entries.delete(name)
  }

  /** Writes only the keys that have changed. */
  async save(): Promise<void> {
    const { target, signal } = this.#round
    const buckets = new Map<string, Record<string, readonly string[]>>()
    for (const name of [...this.#entries.keys()].sort()) {
      const bucket = name.slice(0, BUCKET_DIGITS)
      if (!buckets.has(bucket)) buckets.set(bucket, {})
      buckets.get(bucket)![name] = this.#entries.get(name)!
    }
    const write = async (name: string, text: string | undefined): Promise<void> => {
      if (text === this.#stored.get(name)) return
      if (text === undefined) {
        await target.keys().delete(this.#prefix + name, { signal })
        this.#stored.delete(name)
      } else {
        await target.keys().put(this.#prefix + name, text, { signal })
        this.#stored.set(name, text)
      }
    }
    const names = [...new Set([...buckets.keys(), ...this.#stored.keys()])].filter(
      (one) => one !== INHERITED && one !== SOURCE,
    )
    // Converting to salted digests moves entries to different keys of the key store. Add them to the new keys before removing
    // them from the old ones, so that a crash loses no entry.
    for (const [name, entries] of this.#isConverting ? buckets : []) {
      const stored = parseEntries([{ key: name, value: Buffer.from(this.#stored.get(name) ?? '') }])
      const text = JSON.stringify({ ...Object.fromEntries(stored), ...entries })
      if (text.length <= BUCKET_BYTES_MAX) await write(name, text)
    }
    this.#isConverting = false
    await mapConcurrently(names, PUTS_AT_ONCE, (name) =>
      write(name, buckets.has(name) ? JSON.stringify(buckets.get(name)) : undefined),
    )
    await write(SOURCE, this.source)
    await write(INHERITED, this.#inherited)
  }
}

/** The kinds of state for which the mirror has a ledger. */
export async function listCopiedSections(
  target: Client,
  sourceClusterId: string | null,
  mirror: string,
  signal: AbortSignal,
): Promise<Set<string>> {
  const prefix = prefixOf(sourceClusterId, '').slice(0, -1)
  const { entries } = await target.keys().list(prefix, { signal })
  const places = entries.map(({ key }) => key.slice(prefix.length).split('/'))
  const own = places.filter(([, name]) => name === encodeURIComponent(mirror))
  return new Set(own.map(([section]) => section!.split('@')[0]!))
}

function prefixOf(sourceClusterId: string | null, section: string): string {
  return `${MIRROR_LEDGER_PREFIX}${encodeURIComponent(sourceClusterId ?? '')}/${section}/`
}

function salted(digest: string, salt: string | null): string {
  return salt === null || SALTED.test(digest) ? digest : `${digestOf(salt + digest)}s`
}

function hasSalt(entries: Entries): boolean {
  return [...entries.keys()].some((name) => SALTED.test(name))
}

function withSalt(entries: Entries, salt: string | null): Entries {
  const converted: Entries = new Map()
  for (const [name, values] of entries)
    add(
      converted,
      salted(name, salt),
      values.map((value) => salted(value, salt)),
    )
  return converted
}

function parseEntries(keys: readonly Pick<KeyEntry<Buffer>, 'key' | 'value'>[]): Entries {
  const entries: Entries = new Map()
  for (const { key, value } of keys) {
    if (key.endsWith(`/${INHERITED}`) || key.endsWith(`/${SOURCE}`)) continue
    try {
      for (const [name, values] of Object.entries(JSON.parse(new TextDecoder().decode(value)) as object))
        if (Array.isArray(values)) add(entries, name, values.map(String))
    } catch {
      // Treat an unparsable value as empty. The next round re-enters the items that are equal on source and target.
    }
  }
  return entries
}

function add(entries: Entries, name: string, values: readonly string[]): void {
  entries.set(name, [...new Set([...(entries.get(name) ?? []), ...values])])
}
