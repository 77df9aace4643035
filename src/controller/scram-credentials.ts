/**
 * AlterUserScramCredentials (KIP-554). The metadata log stores the salt and two derived keys. It never stores the salted
 * password, which would be sufficient to log in. Deleting a user's last credential also revokes its tokens, and
 * retires the passwords that the settings have for it.
 */
import { HASH_BYTES, type Cryptography } from '../env/crypto.ts'
import type { ClusterImage } from '../metadata/cluster-image.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { ANY_PASSWORD, fingerprintOf } from '../security/password-fingerprint.ts'
import {
  deriveKeys,
  findScramVariant,
  ITERATIONS_MAX,
  ITERATIONS_MIN,
  type ScramKeys,
} from '../security/sasl/scram.ts'
import { TOKENS_MECHANISM } from '../security/token-format.ts'
import { outcomeOf, Rejection, repeated, SUCCESS, type Operation } from './operation.ts'

type Request = RequestOf<'AlterUserScramCredentials'>
type Response = ResponseOf<'AlterUserScramCredentials'>
type Change = Request['deletions'][number] | Request['upsertions'][number]
type StoredKeys = Omit<ScramKeys, 'clientKey'>

const CHANGES_PER_REQUEST_MAX = 1000
const NAME_LENGTH_MAX = 255
const SALT_BYTES_MAX = 128
/** How many retired passwords are remembered for one user. */
const RETIRED_PASSWORDS_MAX = 16

export interface CredentialChanges extends Request {
  /** The derived keys of each upsertion. There is no entry if its mechanism or salted password is invalid. */
  readonly keys: ReadonlyMap<Change, StoredKeys>
  /** The fingerprints of the passwords that the settings have for each user of a deletion. */
  readonly configured: ReadonlyMap<string, readonly string[]>
  /** The super users, of whom the last one cannot be deleted. */
  readonly superUsers?: readonly string[]
  /** The time of the request, on the wall clock. */
  readonly nowMs: number
}

/**
 * Derives the keys in advance, because a decision is synchronous.
 *
 * @param findConfigured - Returns a user's passwords in the settings, or null if this node cannot know them.
 */
export async function withDerivedKeys(
  cryptography: Cryptography,
  request: Request,
  nowMs: number,
  findConfigured: (user: string) => readonly string[] | null = () => [],
): Promise<CredentialChanges> {
  const configured = new Map<string, readonly string[]>()
  for (const { name } of request.deletions.slice(0, CHANGES_PER_REQUEST_MAX)) {
    if (configured.has(name)) continue
    const fingerprints = findConfigured(name)?.map((password) => fingerprintOf(cryptography, name, password))
    configured.set(name, fingerprints === undefined ? [ANY_PASSWORD] : await Promise.all(fingerprints))
  }
  const keys = new Map<Change, StoredKeys>()
  for (const upsertion of request.upsertions.slice(0, CHANGES_PER_REQUEST_MAX)) {
    const hash = findScramVariant(upsertion.mechanism)?.hash
    if (hash === undefined) continue
    const { saltedPassword, storedKey, serverKey } = upsertion
    const isImport =
      saltedPassword.length === 0 && [storedKey, serverKey].every(({ length }) => length === HASH_BYTES[hash])
    // Copy the keys, so that the image does not keep the whole request's buffer in memory.
    if (isImport)
      keys.set(upsertion, { storedKey: new Uint8Array(storedKey), serverKey: new Uint8Array(serverKey) })
    else if (saltedPassword.length > 0)
      keys.set(upsertion, await deriveKeys(cryptography, hash, saltedPassword))
  }
  return { ...request, keys, configured, nowMs }
}

export function rejectCredentialChanges(
  { deletions, upsertions }: Request,
  error: ErrorName,
  message: string,
): Response {
  const users = new Set([...deletions, ...upsertions].map(({ name }) => name))
  return { throttleTimeMs: 0, results: Array.from(users, (user) => ({ user, ...outcomeOf(error, message) })) }
}

export const alterScramCredentials: Operation<CredentialChanges, Response> = {
  decide(request, { image }) {
    const changes: Change[] = [...request.deletions, ...request.upsertions]
    if (changes.length > CHANGES_PER_REQUEST_MAX) {
      const message = `A request may change at most ${CHANGES_PER_REQUEST_MAX} credentials`
      return { records: [], response: rejectCredentialChanges(request, 'POLICY_VIOLATION', message) }
    }
    const duplicates = repeated(changes.map(({ name }) => name))
    const records: MetadataRecordInput[] = []
    const decisions = new Map<string, MetadataRecordInput | Rejection>()
    for (const change of changes) {
      // As in Kafka, a malformed change is reported even if its user is named twice.
      if (isMalformed(decisions.get(change.name))) continue
      let decision = recordFor(change, request.keys.get(change), image, request.nowMs)
      if (!(decision instanceof Rejection) && decision.kind === 'removeUserScramCredential')
        decision = findLockout(change.name, request, image) ?? decision
      const isDuplicate = duplicates.has(change.name) && !isMalformed(decision)
      decisions.set(
        change.name,
        isDuplicate ? new Rejection('DUPLICATE_RESOURCE', 'The request names the user twice') : decision,
      )
    }
    const results = Array.from(decisions, ([user, record]) => {
      if (record instanceof Rejection) return { user, ...outcomeOf(record.error, record.message) }
      records.push(record)
      const isDeleted =
        record.kind === 'removeUserScramCredential' && image.scramCredentials.get(user)?.size === 1
      if (isDeleted) {
        const retired = new Set([
          ...(request.configured.get(user) ?? []),
          ...(image.retiredPasswords.get(user) ?? []),
        ])
        const retiredPasswords = [...retired].slice(0, RETIRED_PASSWORDS_MAX)
        records.push({ kind: 'tokenRevocation', name: user, revokedAtMs: request.nowMs, retiredPasswords })
      }
      return { user, ...SUCCESS }
    })
    return { records, response: { throttleTimeMs: 0, results } }
  },

  reject: rejectCredentialChanges,
}

/**
 * Refuses to delete a credential of the last super user. One without stored credentials counts unless it is deleted, because it
 * may have a certificate. One with them needs all of this user's mechanisms, because it may be half deleted.
 */
function findLockout(
  user: string,
  { superUsers = [], deletions }: CredentialChanges,
  image: ClusterImage,
): Rejection | null {
  const mechanisms = [...(image.scramCredentials.get(user)?.keys() ?? [])]
  const remains = (name: string): boolean => {
    if (deletions.some((each) => each.name === name)) return false
    const stored = image.scramCredentials.get(name)
    return stored ? mechanisms.every((each) => stored.has(each)) : !image.retiredPasswords.has(name)
  }
  if (!superUsers.includes(user) || superUsers.some(remains)) return null
  return new Rejection(
    'POLICY_VIOLATION',
    'It is the last super user with these mechanisms. Change its password instead, or first add another to super.users',
  )
}

function isMalformed(decision: MetadataRecordInput | Rejection | undefined): boolean {
  return (
    decision instanceof Rejection &&
    ['UNACCEPTABLE_CREDENTIAL', 'UNSUPPORTED_SASL_MECHANISM'].includes(decision.error)
  )
}

function recordFor(
  change: Change,
  keys: StoredKeys | undefined,
  image: ClusterImage,
  nowMs: number,
): MetadataRecordInput | Rejection {
  const { name, mechanism } = change
  const unacceptable = (message: string): Rejection => new Rejection('UNACCEPTABLE_CREDENTIAL', message)
  if (name === '' || name.length > NAME_LENGTH_MAX)
    return unacceptable(`A user name must have 1 to ${NAME_LENGTH_MAX} characters`)
  if (mechanism === TOKENS_MECHANISM && !('salt' in change))
    return { kind: 'tokenRevocation', name, revokedAtMs: nowMs }
  if (findScramVariant(mechanism) === undefined)
    return new Rejection('UNSUPPORTED_SASL_MECHANISM', `Unknown SCRAM mechanism ${mechanism}`)
  if (!('salt' in change)) {
    if (image.scramCredentials.get(name)?.has(mechanism) !== true)
      return new Rejection(
        'RESOURCE_NOT_FOUND',
        'The credential does not exist. To delete a user that only the settings have, set a password for it first',
      )
    return { kind: 'removeUserScramCredential', name, mechanism }
  }
  const { salt, iterations } = change
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX)
    return unacceptable(`The iteration count must be ${ITERATIONS_MIN} to ${ITERATIONS_MAX}`)
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX)
    return unacceptable(`The salt must have 1 to ${SALT_BYTES_MAX} bytes`)
  if (keys === undefined) return unacceptable('The salted password must not be empty')
  const { storedKey, serverKey } = keys
  return { kind: 'userScramCredential', name, mechanism, salt, iterations, storedKey, serverKey }
}
