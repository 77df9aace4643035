/**
 * What a mirror has copied, kept in the target's key store. It is the evidence that allows an item to be overwritten or removed.
 *
 * Under `__mirror/copied/SOURCE-CLUSTER-ID/SECTION/MIRROR/`:
 *   XX         JSON: for each item whose name's digest starts with XX, the digests of the values that the mirror has written
 *   inherited  the digest of the opposite direction's ledger that was merged into this one
 *   source     the founding of the source that the items came from; or `doubted` while a mass removal is held (source-doubts.ts)
 *
 * A value that cannot be parsed counts as empty, so damage never causes a deletion.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { mapConcurrently } from '../../base/map-concurrently.ts'
import { MIRROR_LEDGER_PREFIX } from '../../base/mirror-keys.ts'
import type { KeyEntry } from '../../client/keys/key-types.ts'
import { hasKeyStore } from '../cluster-queries.ts'
import { codeOf } from '../transfer-error.ts'
import type { Round } from './round.ts'

/** 256 keys of at most 256 KiB hold about a million items. */
const BUCKET_DIGITS = 2
const DIGEST_DIGITS = 20
const INHERITED = 'inherited'
const SOURCE = 'source'
const PUTS_AT_ONCE = 32

type Entries = Map<string, readonly string[]>

export function digestOf(value: string | Uint8Array): string {
  return Buffer.from(sha256(typeof value === 'string' ? Buffer.from(value) : value))
    .toString('hex')
    .slice(0, DIGEST_DIGITS)
}

export class Ledger {
  /** Stored by `save`. */
  source: string | undefined
  readonly #round: Round
  readonly #section: string
  readonly #prefix: string
  /** By the last part of the key. */
  readonly #stored: Map<string, string>
  readonly #entries: Entries
  #inherited: string | undefined

  private constructor(round: Round, section: string, prefix: string, keys: readonly KeyEntry<Buffer>[]) {
    this.#round = round
    this.#section = section
    this.#prefix = prefix
    this.#stored = new Map(
      keys.map(({ key, value }) => [key.slice(prefix.length), new TextDecoder().decode(value)]),
    )
    this.#entries = parseEntries(keys)
    this.#inherited = this.#stored.get(INHERITED)
    this.source = this.#stored.get(SOURCE)
  }

  static async read(round: Round, section: string): Promise<Ledger> {
    const { source, target, mirror, signal } = round
    const { clusterId } = await source.admin().describeCluster({ signal })
    const prefix = `${prefixOf(clusterId, section)}${encodeURIComponent(mirror)}/`
    return new Ledger(round, section, prefix, (await target.keys().list(prefix, { signal })).entries)
  }

  /**
   * Adds what the source once copied from the target. A returned primary then follows what changed while it was away. Each state
   * of that ledger is merged once, so an item that an operator adds to the target again stays.
   *
   * @returns Whether the source has copied from the target since the last call.
   */
  async inherit(): Promise<boolean> {
    const { source, target, isSourceMillrace, signal } = this.#round
    if (!isSourceMillrace || !(await hasKeyStore(source, { signal }))) return false
    const { clusterId } = await target.admin().describeCluster({ signal })
    const listing = await source
      .keys()
      .list(prefixOf(clusterId, this.#section), { signal })
      .catch((error: unknown) => {
        // Without this evidence, differences are reported as conflicts.
        if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return { entries: [] }
        throw error
      })
    const entries = parseEntries(listing.entries)
    const digest = digestOf(JSON.stringify([...entries]))
    if (entries.size === 0 || digest === this.#inherited) return false
    for (const [name, values] of entries) add(this.#entries, name, values)
    this.#inherited = digest
    return true
  }

  /** The digests of the values that count as copied; undefined if the item never was. */
  find(id: string): readonly string[] | undefined {
    return this.#entries.get(digestOf(id))
  }

  set(id: string, digests: readonly string[]): void {
    this.#entries.set(digestOf(id), [...new Set(digests)])
  }

  delete(id: string): void {
    this.#entries.delete(digestOf(id))
  }

  keepOnly(ids: Iterable<string>): void {
    const kept = new Set(Array.from(ids, digestOf))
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
    await mapConcurrently(names, PUTS_AT_ONCE, (name) =>
      write(name, buckets.has(name) ? JSON.stringify(buckets.get(name)) : undefined),
    )
    await write(SOURCE, this.source)
    await write(INHERITED, this.#inherited)
  }
}

function prefixOf(sourceClusterId: string | null, section: string): string {
  return `${MIRROR_LEDGER_PREFIX}${encodeURIComponent(sourceClusterId ?? '')}/${section}/`
}

function parseEntries(keys: readonly KeyEntry<Buffer>[]): Entries {
  const entries: Entries = new Map()
  for (const { key, value } of keys) {
    if (key.endsWith(`/${INHERITED}`) || key.endsWith(`/${SOURCE}`)) continue
    try {
      for (const [name, values] of Object.entries(JSON.parse(new TextDecoder().decode(value)) as object))
        if (Array.isArray(values)) add(entries, name, values.map(String))
    } catch {
      // Items that are equal on both sides are entered again.
    }
  }
  return entries
}

function add(entries: Entries, name: string, values: readonly string[]): void {
  entries.set(name, [...new Set([...(entries.get(name) ?? []), ...values])])
}
