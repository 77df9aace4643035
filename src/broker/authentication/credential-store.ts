/**
 * Finds and checks the password credentials of one listener.
 *
 * An unknown user gets a decoy credential that no password matches. Its login therefore takes the same steps and the same
 * work as a wrong password (docs/development/faults.md X7).
 */
import { toBase64 } from '../../base/base64.ts'
import { HASH_BYTES, type Cryptography } from '../../env/crypto.ts'
import type { ScramCredentialImage } from '../../metadata/security-image.ts'
import { fingerprintOf } from '../../security/password-fingerprint.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import {
  deriveKeys,
  formatSalt,
  ITERATIONS_MIN,
  SCRAM,
  SCRAM_VARIANTS,
  type ScramVariant,
} from '../../security/sasl/scram.ts'
import type { PasswordQueue } from './password-queue.ts'

/** The maximum number of cached successful logins. A full cache is cleared. */
const VERIFIED_MAX = 10_000

/** A user's SCRAM credentials, by mechanism code. */
export type UserCredentials = ReadonlyMap<number, ScramCredentialImage>

export interface LoginClient {
  readonly host: string
  /** True if the client has gone, so that the hash can be skipped. */
  readonly isAbandoned: () => boolean
  /** The user of the session that a re-authentication renews. */
  readonly sessionUser?: string | undefined
}

export interface CredentialStoreOptions {
  readonly cryptography: Cryptography
  /** The queue that schedules password hashes. All listeners share it. */
  readonly queue: PasswordQueue
  readonly findStored: (user: string) => UserCredentials | undefined
  readonly bootstrapUsers: ReadonlyMap<string, string>
  /** The users of `sasl.jaas.config`, with their passwords. */
  readonly listedUsers?: ReadonlyMap<string, string> | undefined
  /** Whether a password of the settings ended with its user's deletion. */
  readonly isRetired?: (user: string, fingerprint: string | undefined) => boolean
  /** Whether bootstrap users may currently log in. If omitted, they always may. */
  readonly allowsBootstrapUsers?: (() => boolean) | undefined
  /** The secret from which the salts of bootstrap users and of decoys (fake credentials for unknown users) are derived. */
  readonly saltSecret: string
}

export class CredentialStore {
  readonly #options: CredentialStoreOptions
  readonly #saltKey: Uint8Array
  readonly #bootstrap = new Map<string, UserCredentials>()
  /** The fingerprints of the settings' passwords, by user. */
  readonly #fingerprints = { bootstrap: new Map<string, string>(), listed: new Map<string, string>() }
  /**
   * Caches an HMAC of the last valid password, by client address and user. Repeated logins, such as metrics scrapes and
   * re-authentications, then skip the slow hash.
   */
  readonly #verified = new Map<
    string,
    { readonly credential: ScramCredentialImage; readonly proof: Uint8Array }
  >()

  /** Hashes the bootstrap passwords in advance, so that a first login takes no longer than any other. */
  static async create(options: CredentialStoreOptions): Promise<CredentialStore> {
    const saltKey = await options.cryptography.pbkdf2(
      'SHA-256',
      toBytes(options.saltSecret),
      toBytes('SCRAM salts'),
      ITERATIONS_MIN,
    )
    const store = new CredentialStore(options, saltKey)
    for (const [user, password] of options.bootstrapUsers) {
      const credentials = new Map<number, ScramCredentialImage>()
      for (const variant of SCRAM_VARIANTS)
        credentials.set(
          variant.code,
          await store.#derive(variant, password, await store.#decoy(user, variant)),
        )
      store.#bootstrap.set(user, credentials)
      store.#fingerprints.bootstrap.set(user, await fingerprintOf(options.cryptography, user, password))
    }
    for (const [user, password] of options.listedUsers ?? [])
      store.#fingerprints.listed.set(user, await fingerprintOf(options.cryptography, user, password))
    return store
  }

  private constructor(options: CredentialStoreOptions, saltKey: Uint8Array) {
    this.#options = options
    this.#saltKey = saltKey
  }

  /** The user's credential, or a decoy. */
  async find(user: string, variant: ScramVariant): Promise<ScramCredentialImage> {
    const decoy = await this.#decoy(user, variant)
    return this.#credentialsOf(user)?.get(variant.code) ?? decoy
  }

  /**
   * Checks a password against the first of `variants` for which the user has a credential.
   *
   * Each user has a lane (a queue in `PasswordQueue`) for each client address, so guesses at other names cannot delay a valid
   * login. Every failure then passes through the address's own lane, so that under load, too, an unknown user takes as long as a
   * wrong password.
   * Re-authentications have a lane of their own, which only a client that has logged in can enter.
   * The user's password in `listedUsers` is valid too.
   *
   * @throws {SaslUnavailableError}
   */
  async isPasswordValid(
    user: string,
    password: string,
    variants: readonly ScramVariant[],
    { host, isAbandoned, sessionUser }: LoginClient,
  ): Promise<boolean> {
    const { cryptography, queue, listedUsers } = this.#options
    const listedPassword = this.#isRetired(user, 'listed') ? '' : (listedUsers?.get(user) ?? '')
    const findVariant = (): ScramVariant | undefined =>
      variants.find(({ code }) => this.#credentialsOf(user)?.has(code))
    const lane = `${host} ${user}`
    const proof = await cryptography.hmac('SHA-256', this.#saltKey, toBytes(`password ${password}`))
    const isKnown = async (): Promise<boolean> => {
      if ((await cryptography.isEqual(toBytes(password), toBytes(listedPassword))) && password !== '')
        return true
      const known = this.#verified.get(lane)
      const isSame = await cryptography.isEqual(proof, known?.proof ?? this.#saltKey)
      return (
        isSame &&
        known !== undefined &&
        known.credential === this.#credentialsOf(user)?.get(findVariant()?.code ?? -1)
      )
    }
    const verify = async (): Promise<boolean> => {
      const found = findVariant()
      const variant = found ?? variants[0] ?? SCRAM['SCRAM-SHA-256']
      const credential = await (found === undefined ? this.#decoy(user, variant) : this.find(user, variant))
      const { storedKey } = await this.#derive(variant, password, credential)
      if (!(await cryptography.isEqual(storedKey, credential.storedKey))) return false
      if (this.#verified.size >= VERIFIED_MAX) this.#verified.clear()
      this.#verified.set(lane, { credential, proof })
      return true
    }
    const check = { guess: `${toBase64(proof)} ${user}`, listener: this, isAbandoned, isKnown, verify }
    if (findVariant() === undefined && listedPassword === '') return queue.run(host, check)
    if (await queue.run(sessionUser === user ? `renewal:${lane}` : lane, check)) return true
    const fail = (): Promise<boolean> => Promise.resolve(false)
    return queue.run(host, { ...check, isKnown: fail, verify: fail })
  }

  #credentialsOf(user: string): UserCredentials | undefined {
    const { findStored, allowsBootstrapUsers } = this.#options
    const isOff = allowsBootstrapUsers?.() === false || this.#isRetired(user, 'bootstrap')
    return findStored(user) ?? (isOff ? undefined : this.#bootstrap.get(user))
  }

  #isRetired(user: string, source: 'bootstrap' | 'listed'): boolean {
    return this.#options.isRetired?.(user, this.#fingerprints[source].get(user)) === true
  }

  async #decoy(user: string, { name, hash }: ScramVariant): Promise<ScramCredentialImage> {
    const entropy = await this.#options.cryptography.hmac(
      'SHA-256',
      this.#saltKey,
      toBytes(`${name} ${user}`),
    )
    // No password matches an all-zero key: that would need a preimage of the all-zero hash.
    const zeros = new Uint8Array(HASH_BYTES[hash])
    return { salt: formatSalt(entropy), iterations: ITERATIONS_MIN, storedKey: zeros, serverKey: zeros }
  }

  async #derive(
    { hash }: ScramVariant,
    password: string,
    { salt, iterations }: ScramCredentialImage,
  ): Promise<ScramCredentialImage> {
    const { cryptography } = this.#options
    const saltedPassword = await cryptography.pbkdf2(hash, toBytes(password), salt, iterations)
    const { storedKey, serverKey } = await deriveKeys(cryptography, hash, saltedPassword)
    return { salt, iterations, storedKey, serverKey }
  }
}
