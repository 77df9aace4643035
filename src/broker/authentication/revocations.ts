/**
 * Decides which logins and passwords are no longer valid, after a user was deleted or its tokens were revoked. A change of the
 * password ends no login, so that it can be rotated.
 */
import type { Clock } from '../../env/index.ts'
import { EMPTY_SECURITY, findDeletedUsers, type SecurityImage } from '../../metadata/security-image.ts'
import { ANY_PASSWORD } from '../../security/password-fingerprint.ts'
import type { Login } from './authenticator.ts'

export class Revocations {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #image = EMPTY_SECURITY
  /** When this broker last saw each user deleted, on the monotonic clock. Each of them also has a revocation in the image. */
  readonly #deletedAtMs = new Map<string, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** @returns Whether some logins may have become invalid. */
  apply(image: SecurityImage): boolean {
    const before = this.#image
    this.#image = image
    for (const user of findDeletedUsers(before, image)) this.#deletedAtMs.set(user, this.#clock.monotonicMs())
    return before.tokenRevocations !== image.tokenRevocations
  }

  /** Why the login is no longer valid, or null. */
  find({ principal: { name }, issuedAtMs, startedAtMs }: Omit<Login, 'expiresAtMs'>): string | null {
    if (issuedAtMs <= (this.#image.tokenRevocations.get(name) ?? -Infinity))
      return 'the token has been revoked'
    return startedAtMs <= (this.#deletedAtMs.get(name) ?? -Infinity) ? 'the user has been deleted' : null
  }

  /** Whether a password of the settings ended with its user's deletion. */
  isRetired(user: string, fingerprint: string | undefined): boolean {
    return (
      this.#image.retiredPasswords
        .get(user)
        ?.some((each) => each === fingerprint || each === ANY_PASSWORD) === true
    )
  }
}
