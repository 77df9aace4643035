/** Manages SCRAM credentials (KIP-554). Passwords are salted here and never sent. Control plane. */
import { cryptographyOf } from '../../env/crypto.ts'
import type { RequestInputOf } from '../../protocol/apis.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import {
  findScramVariant,
  formatSalt,
  ITERATIONS_MAX,
  ITERATIONS_MIN,
  SALT_LENGTH,
  SCRAM,
  SCRAM_VARIANTS,
  type ScramMechanism,
  type ScramVariant,
} from '../../security/sasl/scram.ts'
import { checkOptions, oneOf } from '../check-options.ts'
import { brokerError, ClientError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import { checkCredential } from '../security-options.ts'
import type { AdminRequests } from './admin-requests.ts'
import type { AdminOptions } from './admin-types.ts'
import { TOKENS_MECHANISM } from '../../security/token-format.ts'

/** A user that has SCRAM credentials in the cluster. */
export interface UserDescription {
  readonly name: string
  readonly credentials: readonly { readonly mechanism: ScramMechanism; readonly iterations: number }[]
}

/** Options of `deleteUser`. */
export interface UserOptions extends AdminOptions {
  /** Changes only the credential for this mechanism. Default: both. */
  readonly mechanism?: ScramMechanism | undefined
}

/** Options of `setUser`. */
export interface SetUserOptions extends UserOptions {
  readonly password: string
  /** PBKDF2 iterations, from 4,096 to 16,384. Default 4,096. */
  readonly iterations?: number | undefined
}

const USER_OPTIONS = { mechanism: true, timeoutMs: true, signal: true } as const

export async function listUsers(requests: AdminRequests, options: AdminOptions): Promise<UserDescription[]> {
  const attempted = 'Cannot list users'
  // An empty list means all users, as null does. But if Kafka denies a request with null, it sends no more responses on that connection.
  const response = await requests.ask('DescribeUserScramCredentials', attempted, options, () => ({
    users: [],
  }))
  const failed = [response, ...response.results].find(({ errorCode }) => errorCode !== 0)
  if (failed !== undefined) throw brokerError(attempted, failed.errorCode, failed.errorMessage)
  const users = response.results.map(({ user, credentialInfos }) => ({
    name: user,
    credentials: credentialInfos
      .toSorted((a, b) => a.mechanism - b.mechanism)
      .flatMap(({ mechanism, iterations }) => {
        const variant = findScramVariant(mechanism)
        return variant === undefined ? [] : [{ mechanism: variant.name, iterations }]
      }),
  }))
  return users.sort((a, b) => (a.name < b.name ? -1 : 1))
}

export async function setUser(requests: AdminRequests, name: string, options: SetUserOptions): Promise<void> {
  const { ports } = requests.cluster
  checkCredential('the user name', name)
  // Check the password first, because `checkOptions` would quote a password that was passed in place of the options.
  checkCredential('options.password', (options as SetUserOptions | undefined)?.password)
  checkOptions('the options of setUser', options, { ...USER_OPTIONS, password: true, iterations: true })
  const iterations = wholeNumber(
    'iterations',
    options.iterations ?? ITERATIONS_MIN,
    ITERATIONS_MIN,
    ITERATIONS_MAX,
  )
  // Send one request per mechanism, because a request may name a user only once.
  for (const variant of variantsOf(options)) {
    const salt = formatSalt(Array.from({ length: SALT_LENGTH }, () => ports.random.below(256)))
    const saltedPassword = await cryptographyOf(ports).pbkdf2(
      variant.hash,
      toBytes(options.password),
      salt,
      iterations,
    )
    await alter(requests, `Cannot set the ${variant.name} password of user '${name}'`, options, {
      deletions: [],
      upsertions: [{ name, mechanism: variant.code, iterations, salt, saltedPassword }],
    })
  }
}

export async function deleteUser(requests: AdminRequests, name: string, options: UserOptions): Promise<void> {
  checkCredential('the user name', name)
  checkOptions('the options of deleteUser', options, USER_OPTIONS)
  const variants = variantsOf(options)
  let missingCount = 0
  for (const { code } of variants) {
    try {
      await alter(requests, `Cannot delete user '${name}'`, options, {
        deletions: [{ name, mechanism: code }],
        upsertions: [],
      })
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'RESOURCE_NOT_FOUND') throw error
      missingCount++
      if (missingCount === variants.length) throw error
    }
  }
}

export async function revokeTokens(
  requests: AdminRequests,
  name: string,
  options: AdminOptions,
): Promise<void> {
  checkCredential('the user name', name)
  checkOptions('the options of revokeTokens', options, { timeoutMs: true, signal: true })
  const attempted = `Cannot revoke the tokens of user '${name}'`
  try {
    await alter(requests, attempted, options, {
      deletions: [{ name, mechanism: TOKENS_MECHANISM }],
      upsertions: [],
    })
  } catch (error) {
    // Explain UNSUPPORTED_SASL_MECHANISM: the request uses a SCRAM mechanism code that only Millrace has.
    if (!(error instanceof ClientError) || error.code !== 'UNSUPPORTED_SASL_MECHANISM') throw error
    const cause = 'this feature needs Millrace, and the broker is Apache Kafka or another product'
    throw new ClientError(error.code, `${attempted}: ${cause}`, { cause: error })
  }
}

function variantsOf({ mechanism }: UserOptions): readonly ScramVariant[] {
  const names = SCRAM_VARIANTS.map(({ name }) => name)
  return mechanism === undefined ? SCRAM_VARIANTS : [SCRAM[oneOf('mechanism', mechanism, names)]]
}

async function alter(
  requests: AdminRequests,
  attempted: string,
  options: AdminOptions,
  request: RequestInputOf<'AlterUserScramCredentials'>,
): Promise<void> {
  const { results } = await requests.change('AlterUserScramCredentials', attempted, options, () => request)
  const failed = results.find(({ errorCode }) => errorCode !== 0)
  if (failed !== undefined) throw brokerError(attempted, failed.errorCode, failed.errorMessage)
}
