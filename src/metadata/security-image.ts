/**
 * The ACLs, client quotas and SCRAM credentials of a cluster image, and the builder that applies their records. A part that no record
 * changes keeps its identity from one image to the next, which is how caches detect changes.
 */
import {
  findAclProblem,
  patternKey,
  PatternType,
  type Acl,
  type AclIndex,
  type PatternAcls,
} from '../security/acl.ts'
import { entityKey, sortEntity, type EntityQuotas } from '../security/quota.ts'
import { MetadataError } from './metadata-error.ts'
import type { RecordOfKind } from './records.ts'
import { ShardedMap, type ShardedMapDraft } from './sharded-map.ts'

export interface AclImage extends AclIndex {
  readonly byId: ShardedMap<Acl>
  readonly byPattern: ShardedMap<PatternAcls>
}

export interface ScramCredentialImage {
  readonly salt: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
  readonly iterations: number
}

export interface SecurityImage {
  readonly acls: AclImage
  /** By `entityKey`. */
  readonly quotas: ShardedMap<EntityQuotas>
  /** By user name, then by mechanism code. */
  readonly scramCredentials: ShardedMap<ReadonlyMap<number, ScramCredentialImage>>
  /** By user name: tokens issued up to this time, on the wall clock, are invalid. */
  readonly tokenRevocations: ShardedMap<number>
  /** By user name: the fingerprints of the settings' passwords that are invalid, because the user was deleted. */
  readonly retiredPasswords: ShardedMap<readonly string[]>
}

export const EMPTY_SECURITY: SecurityImage = {
  acls: { byId: ShardedMap.empty(), byPattern: ShardedMap.empty(), prefixLengths: new Map() },
  quotas: ShardedMap.empty(),
  scramCredentials: ShardedMap.empty(),
  tokenRevocations: ShardedMap.empty(),
  retiredPasswords: ShardedMap.empty(),
}

type ScramRecord = RecordOfKind<'userScramCredential' | 'removeUserScramCredential'>

export class SecurityBuilder {
  readonly #base: SecurityImage
  #acls: AclBuilder | undefined
  #quotas: ShardedMapDraft<EntityQuotas> | undefined
  #credentials: ShardedMapDraft<ReadonlyMap<number, ScramCredentialImage>> | undefined
  #revocations: ShardedMapDraft<number> | undefined
  #retired: ShardedMapDraft<readonly string[]> | undefined

  constructor(base: SecurityImage) {
    this.#base = base
  }

  changeAcl(record: RecordOfKind<'accessControlEntry' | 'removeAccessControlEntry'>): void {
    this.#acls ??= new AclBuilder(this.#base.acls)
    if (record.kind === 'accessControlEntry') this.#acls.add(record)
    else this.#acls.remove(record.id)
  }

  changeQuota({ entity, key, value, remove }: RecordOfKind<'clientQuota'>): void {
    if (!remove && !(value > 0)) throw invalid(`a quota is ${value}, must be above 0`)
    this.#quotas ??= this.#base.quotas.edit()
    const id = entityKey(entity)
    const values = new Map(this.#quotas.get(id)?.values)
    if (remove) values.delete(key)
    else values.set(key, value)
    if (values.size === 0) this.#quotas.delete(id)
    else this.#quotas.set(id, { entity: sortEntity(entity), values })
  }

  changeCredential(record: ScramRecord): void {
    this.#credentials ??= this.#base.scramCredentials.edit()
    const byMechanism = new Map(this.#credentials.get(record.name))
    if (record.kind === 'removeUserScramCredential') {
      byMechanism.delete(record.mechanism)
    } else {
      // Copy the bytes, because the decoded ones are views that keep a whole batch in memory.
      byMechanism.set(record.mechanism, {
        salt: new Uint8Array(record.salt),
        storedKey: new Uint8Array(record.storedKey),
        serverKey: new Uint8Array(record.serverKey),
        iterations: record.iterations,
      })
    }
    if (byMechanism.size === 0) this.#credentials.delete(record.name)
    else this.#credentials.set(record.name, byMechanism)
  }

  /** Applies a revocation. The time never decreases, so a controller whose clock is behind cannot make a revoked token valid again. */
  revokeTokens({ name, revokedAtMs, retiredPasswords }: RecordOfKind<'tokenRevocation'>): void {
    this.#revocations ??= this.#base.tokenRevocations.edit()
    this.#revocations.set(name, Math.max(revokedAtMs, this.#revocations.get(name) ?? -Infinity))
    if (retiredPasswords.length === 0) return
    this.#retired ??= this.#base.retiredPasswords.edit()
    this.#retired.set(name, retiredPasswords)
  }

  finish(): SecurityImage {
    return {
      acls: this.#acls?.finish() ?? this.#base.acls,
      quotas: this.#quotas?.freeze() ?? this.#base.quotas,
      scramCredentials: this.#credentials?.freeze() ?? this.#base.scramCredentials,
      tokenRevocations: this.#revocations?.freeze() ?? this.#base.tokenRevocations,
      retiredPasswords: this.#retired?.freeze() ?? this.#base.retiredPasswords,
    }
  }
}

/** The users that were deleted between two images, even if they have been created again. */
export function findDeletedUsers(before: SecurityImage, after: SecurityImage): string[] {
  return [...before.scramCredentials.keysChangedIn(after.scramCredentials)].filter(
    (name) =>
      before.scramCredentials.has(name) &&
      (!after.scramCredentials.has(name) ||
        before.tokenRevocations.get(name) !== after.tokenRevocations.get(name)),
  )
}

class AclBuilder {
  readonly #byId: ShardedMapDraft<Acl>
  readonly #byPattern: ShardedMapDraft<PatternAcls>
  readonly #prefixLengths: Map<number, number>
  readonly #drafts = new Map<string, Map<string, readonly Acl[]>>()

  constructor(base: AclImage) {
    this.#byId = base.byId.edit()
    this.#byPattern = base.byPattern.edit()
    this.#prefixLengths = new Map(base.prefixLengths)
  }

  add(record: RecordOfKind<'accessControlEntry'>): void {
    const { id, resourceType, resourceName, patternType, principal, host, operation, permissionType } = record
    const acl = { resourceType, resourceName, patternType, principal, host, operation, permissionType }
    const problem = this.#byId.has(id) ? 'its id is taken' : findAclProblem(acl)
    if (problem !== null) throw invalid(`ACL ${id}: ${problem}`)
    this.#byId.set(id, acl)
    const draft = this.#draft(acl)
    draft.set(principal, [...(draft.get(principal) ?? []), acl])
    this.#countPrefix(acl, 1)
  }

  remove(id: string): void {
    const acl = this.#byId.get(id)
    if (acl === undefined) throw invalid(`there is no ACL with id ${id}`)
    this.#byId.delete(id)
    const draft = this.#draft(acl)
    const remaining = (draft.get(acl.principal) ?? []).filter((other) => other !== acl)
    if (remaining.length === 0) draft.delete(acl.principal)
    else draft.set(acl.principal, remaining)
    this.#countPrefix(acl, -1)
  }

  finish(): AclImage {
    for (const [key, draft] of this.#drafts) {
      if (draft.size === 0) this.#byPattern.delete(key)
      else this.#byPattern.set(key, draft)
    }
    return {
      byId: this.#byId.freeze(),
      byPattern: this.#byPattern.freeze(),
      prefixLengths: this.#prefixLengths,
    }
  }

  #draft(acl: Acl): Map<string, readonly Acl[]> {
    const key = patternKey(acl.resourceType, acl.patternType, acl.resourceName)
    const draft = this.#drafts.get(key) ?? new Map(this.#byPattern.get(key))
    this.#drafts.set(key, draft)
    return draft
  }

  #countPrefix({ patternType, resourceName: { length } }: Acl, change: number): void {
    if (patternType !== PatternType.PREFIXED) return
    const count = (this.#prefixLengths.get(length) ?? 0) + change
    if (count === 0) this.#prefixLengths.delete(length)
    else this.#prefixLengths.set(length, count)
  }
}

function invalid(problem: string): MetadataError {
  return new MetadataError('METADATA_RECORD_INVALID', `Cannot apply a metadata record: ${problem}`)
}
