/**
 * Finds and checks the password credentials of one listener.
 *
 * An unknown user gets a decoy credential that no password matches. Its login therefore takes the same steps and the same
 * work as a wrong password (docs/faults.md X7).
 */
import type { SerialQueue } from '../../base/serial-queue.ts'
import { HASH_BYTES } from '../../env/crypto.ts'
import type { Cryptography } from '../../env/crypto.ts'
import type { ScramCredentialImage } from '../../metadata/security-image.ts'
import { SaslUnavailableError, toBytes } from '../../security/sasl/mechanism.ts'
import { deriveKeys, formatSalt, ITERATIONS_MIN, SCRAM, SCRAM_VARIANTS } from '../../security/sasl/scram.ts'
import type { ScramVariant } from '../../security/sasl/scram.ts'

/** Password checks that may be queued on a broker. */
export const HASHING_QUEUE_MAX = 1024

/** By mechanism code. */
export type UserCredentials = ReadonlyMap<number, ScramCredentialImage>

export interface CredentialStoreOptions {
  readonly cryptography: Cryptography
  /** Shared by all listeners. One hash at a time leaves the rest of the thread pool to the disk. */
  readonly hashing: SerialQueue
  readonly findStored: (user: string) => UserCredentials | undefined
  readonly bootstrapUsers: ReadonlyMap<string, string>
  /** Determines the salts of decoys and bootstrap users. */
  readonly saltSecret: string
}

export class CredentialStore {
  readonly #options: CredentialStoreOptions
  readonly #saltKey: Uint8Array
  readonly #bootstrap = new Map<string, UserCredentials>()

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
    }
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
   * @param isAbandoned - True if the client has gone, so that the hash can be skipped.
   * @throws {SaslUnavailableError}
   */
  async isPasswordValid(
    user: string,
    password: string,
    variants: readonly ScramVariant[],
    isAbandoned: () => boolean,
  ): Promise<boolean> {
    const { cryptography, hashing } = this.#options
    if (hashing.depth >= HASHING_QUEUE_MAX) throw new SaslUnavailableError('too many logins are in progress')
    return hashing.run(async () => {
      if (isAbandoned()) return false
      const found = variants.find(({ code }) => this.#credentialsOf(user)?.has(code))
      const variant = found ?? variants[0] ?? SCRAM['SCRAM-SHA-256']
      const credential = await (found === undefined ? this.#decoy(user, variant) : this.find(user, variant))
      const { storedKey } = await this.#derive(variant, password, credential)
      return cryptography.isEqual(storedKey, credential.storedKey)
    })
  }

  #credentialsOf(user: string): UserCredentials | undefined {
    return this.#options.findStored(user) ?? this.#bootstrap.get(user)
  }

  async #decoy(user: string, { name, hash }: ScramVariant): Promise<ScramCredentialImage> {
    const entropy = await this.#options.cryptography.hmac(
      'SHA-256',
      this.#saltKey,
      toBytes(`${name} ${user}`),
    )
    // A match would need a preimage of the all-zero hash.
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
