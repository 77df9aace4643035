/**
 * The file of named connection profiles: `{ "current": "prod", "profiles": { "prod": { "bootstrap": "…" } } }`.
 *
 * It holds credentials: only its owner can read it, errors never quote its values, and a rewrite keeps unknown
 * fields. A profile with an unknown field cannot be used, so an older command never ignores a TLS or SASL setting.
 */
import { existsSync } from 'node:fs'
import { mkdir, readFile, realpath, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { BusyFiles } from '../../src/internal.ts'
import { SASL_MECHANISMS } from '../connect-options.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { isJsonObject, type JsonObject } from '../json.ts'
import { nearestName } from '../nearest.ts'

export interface ProfileSecurity {
  readonly tls?: boolean | undefined
  /** Paths of PEM files. Each implies `tls`. */
  readonly tlsCa?: string | undefined
  readonly tlsCert?: string | undefined
  readonly tlsKey?: string | undefined
  readonly saslMechanism?: (typeof SASL_MECHANISMS)[number] | undefined
  readonly username?: string | undefined
  readonly password?: string | undefined
  readonly tokenFile?: string | undefined
}

export interface Profile extends ProfileSecurity {
  readonly bootstrap: string
  readonly connectTimeoutMs?: number
  /** For `millrace token create`. */
  readonly tokenSecret?: string
}

const OPTIONAL_TEXT = {
  expected: 'a non-empty string',
  accepts: (value: unknown): boolean => value === undefined || (typeof value === 'string' && value !== ''),
}

const FIELDS: Record<keyof Profile, { expected: string; accepts: (value: unknown) => boolean }> = {
  bootstrap: {
    expected: 'an address such as "localhost:9092"',
    accepts: (value) => typeof value === 'string' && value !== '',
  },
  connectTimeoutMs: {
    expected: 'a non-negative integer',
    accepts: (value) => value === undefined || (Number.isSafeInteger(value) && Number(value) >= 0),
  },
  tls: { expected: 'true or false', accepts: (value) => value === undefined || typeof value === 'boolean' },
  tlsCa: OPTIONAL_TEXT,
  tlsCert: OPTIONAL_TEXT,
  tlsKey: OPTIONAL_TEXT,
  saslMechanism: {
    expected: `one of ${SASL_MECHANISMS.join(', ')}`,
    accepts: (value) => value === undefined || SASL_MECHANISMS.some((name) => name === value),
  },
  username: OPTIONAL_TEXT,
  password: OPTIONAL_TEXT,
  tokenFile: OPTIONAL_TEXT,
  tokenSecret: OPTIONAL_TEXT,
}

export class ProfileStore {
  current: string | null
  readonly profiles: Map<string, JsonObject>
  /** Null if the environment names no home directory. */
  readonly #path: string | null
  readonly #document: JsonObject

  private constructor(path: string | null, document: unknown) {
    this.#path = path
    if (!isJsonObject(document)) throw this.#invalid('the file is not a valid JSON object')
    const { current = null, profiles = {} } = document
    if (current !== null && typeof current !== 'string')
      throw this.#invalid('"current" must be a profile name')
    if (!isJsonObject(profiles) || !Object.values(profiles).every(isJsonObject))
      throw this.#invalid('"profiles" must map names to objects')
    this.#document = document
    this.current = current
    this.profiles = new Map(Object.entries(profiles as Record<string, JsonObject>))
  }

  static async load(context: Context): Promise<ProfileStore> {
    const path = profilesPath(context)
    return new ProfileStore(path, path === null ? {} : await readDocument(path))
  }

  /** @throws {CommandError} If the profile does not exist. */
  getStored(name: string): JsonObject {
    const stored = this.profiles.get(name)
    if (stored !== undefined) return stored
    const nearest = nearestName(name, this.profiles.keys())
    throw new CommandError(
      EXIT.notFound,
      `Cannot find profile ${JSON.stringify(name)}: it does not exist`,
      nearest === null ? 'List the profiles with `millrace profile list`' : `Did you mean ${nearest}?`,
    )
  }

  /** @throws {CommandError} If the profile does not exist or is invalid. */
  get(name: string): Profile {
    const stored = this.getStored(name)
    const unknown = Object.keys(stored).find((field) => !Object.hasOwn(FIELDS, field))
    if (unknown !== undefined)
      throw this.#invalid(`profile "${name}" sets "${unknown}", which this version does not support`)
    for (const [field, { expected, accepts }] of Object.entries(FIELDS))
      if (!accepts(stored[field])) throw this.#invalid(`"${field}" of profile "${name}" must be ${expected}`)
    return stored as unknown as Profile
  }

  /** Replaces the file atomically. If it is a symbolic link, the link's target is replaced. */
  async save(): Promise<void> {
    const named = this.#path
    if (named === null)
      throw new CommandError(EXIT.failed, 'Cannot save profiles: neither XDG_CONFIG_HOME nor HOME is set')
    const path = await realpath(named).catch(() => named)
    const document = { ...this.#document, current: this.current, profiles: Object.fromEntries(this.profiles) }
    const temporary = `${path}.${process.pid}.tmp`
    const busy = new BusyFiles()
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    try {
      await writeFile(temporary, `${JSON.stringify(document, null, 2)}\n`, { mode: 0o600, flush: true })
      await busy.rename(temporary, path, () => rename(temporary, path))
    } finally {
      await busy.remove(temporary, () => rm(temporary, { force: true }))
    }
  }

  #invalid(cause: string): CommandError {
    return new CommandError(
      EXIT.usage,
      `Cannot use ${this.#path ?? 'profiles'}: ${cause}`,
      'Correct the file, or connect without a profile: -b HOST:PORT',
    )
  }
}

function profilesPath({ environment }: Context): string | null {
  const { XDG_CONFIG_HOME, APPDATA, HOME } = environment
  const directory = XDG_CONFIG_HOME || APPDATA || (HOME && join(HOME, '.config'))
  return directory ? join(directory, 'millrace', 'profiles.json') : null
}

/** @returns Null for invalid JSON. The parser's message is dropped because it quotes the file. */
async function readDocument(path: string): Promise<unknown> {
  // Treat an inaccessible file as missing too, for example if a service account cannot access the directory in HOME.
  if (!existsSync(path)) return {}
  const text = new TextDecoder().decode(await readFile(path))
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}
