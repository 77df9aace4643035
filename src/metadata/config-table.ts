/**
 * Declares configuration settings, and is the only place that parses their text into values. A table lists the definitions by
 * property name. From it come the typed config object, the checks of AlterConfigs, the responses of DescribeConfigs and the
 * tables of docs/reference/configuration.md.
 *
 * Values arrive from clients, so nothing here loads, opens or runs anything that a value names (faults.md X9, X10). A value is a
 * number, a word from a list, or text of limited length. A key that is not in the table is rejected.
 */
import { assert } from '../base/assert.ts'
import { editDistance } from '../base/edit-distance.ts'

/** Dynamic or static settings of one resource: key to text. */
export type ConfigEntries = ReadonlyMap<string, string>

/** The longest value in characters. It is far above any real value, but keeps the metadata log small (X26). */
export const CONFIG_VALUE_LENGTH_MAX = 4096

export type ConfigType = 'boolean' | 'string' | 'int' | 'long' | 'double' | 'list'

/** The source of a value, highest precedence first. Each maps to a source code of DescribeConfigs. */
export type ConfigSource =
  | 'dynamic topic'
  | 'dynamic group'
  | 'dynamic client metrics'
  | 'dynamic broker'
  | 'dynamic default broker'
  | 'static broker'
  | 'default'

/** Whether a broker setting is fixed while the broker runs, or can be changed with AlterConfigs for one broker or for all. */
export type ConfigUpdate = 'read-only' | 'dynamic'

export interface ConfigDefinition<T> {
  /** Key as clients write it, such as `retention.ms`. */
  readonly name: string
  readonly type: ConfigType
  /** The default, as text that `parse` accepts. */
  readonly fallback: string
  /** One or two full sentences for DescribeConfigs and docs/reference/configuration.md. */
  readonly documentation: string
  /** Describes the valid values, in words that complete the error message "it must be …". */
  readonly allowed: string
  /** The broker keys that supply the default of a topic setting, highest precedence first. */
  readonly synonyms: readonly ConfigSynonym[]
  readonly update: ConfigUpdate
  /** A sensitive value never leaves the broker. */
  readonly isSensitive: boolean
  /** Accepted and stored for compatibility with Kafka, but without effect. */
  readonly isInert?: boolean
  /** Maximum length of a value in characters. Default: `CONFIG_VALUE_LENGTH_MAX`. */
  readonly lengthMax?: number
  /** Replaces a stored value that this version cannot parse, where inheriting the default could lose data. */
  readonly failSafe?: string
  /** @returns The value, or undefined when `text` is invalid. */
  readonly parse: (text: string) => T | undefined
}

/** A broker key whose value, multiplied by `factor`, is a topic setting's default. For `log.retention.hours` the factor is 3,600,000. */
export interface ConfigSynonym {
  readonly name: string
  readonly factor: number
}

/** Setting definitions by property name. The key that clients use is each definition's `name`. */
export type ConfigShape = Readonly<Record<string, ConfigDefinition<unknown>>>

/** The typed object a table's text parses into. */
export type ConfigOf<S extends ConfigShape> = {
  readonly [K in keyof S]: S[K] extends ConfigDefinition<infer T> ? T : never
}

export class ConfigError extends Error {
  override readonly name = 'ConfigError'
  readonly code: 'CONFIG_UNKNOWN' | 'CONFIG_INVALID'
  readonly key: string

  constructor(code: ConfigError['code'], key: string, message: string) {
    super(message)
    this.code = code
    this.key = key
  }
}

interface Options extends Pick<ConfigDefinition<unknown>, 'isInert' | 'lengthMax' | 'failSafe'> {
  readonly name: string
  readonly fallback: string
  readonly documentation: string
  readonly synonyms?: readonly (string | ConfigSynonym)[]
  readonly update?: ConfigUpdate
  readonly isSensitive?: boolean
}

/** A setting with its own parser. */
export function defineConfig<T>(
  options: Options,
  type: ConfigType,
  allowed: string,
  parse: (text: string) => T | undefined,
): ConfigDefinition<T> {
  assert(parse(options.fallback) !== undefined, `Default of ${options.name} must itself be valid`)
  return {
    ...options,
    type,
    allowed,
    synonyms: (options.synonyms ?? []).map((each) =>
      typeof each === 'string' ? { name: each, factor: 1 } : each,
    ),
    update: options.update ?? 'dynamic',
    isSensitive: options.isSensitive ?? false,
    parse,
  }
}

export function booleanConfig(options: Options): ConfigDefinition<boolean> {
  return defineConfig(options, 'boolean', 'true or false', (text) => {
    const word = text.toLowerCase()
    return word === 'true' ? true : word === 'false' ? false : undefined
  })
}

const INT32_MAX = 2 ** 31 - 1

/** A whole number of 32 bits, from `min` to `max`, both included. */
export function intConfig(options: Options & { min: number; max?: number }): ConfigDefinition<number> {
  const max = options.max ?? INT32_MAX
  return defineConfig(options, 'int', `a whole number from ${options.min} to ${max}`, (text) => {
    const value = parseWhole(text)
    return value === undefined || value < options.min || value > max ? undefined : Number(value)
  })
}

export const INT64_MAX = 2n ** 63n - 1n

/**
 * Defines a 64-bit integer setting from `min` to `max` (default: the largest 64-bit integer). A value above 2^53 - 1 is parsed as
 * 2^53 - 1, which is 285,000 years or 8 PiB, so the difference does not matter. The text is kept and reported as given.
 */
export function longConfig(options: Options & { min: number; max?: number }): ConfigDefinition<number> {
  const max = options.max === undefined ? INT64_MAX : BigInt(options.max)
  return defineConfig(options, 'long', `a whole number from ${options.min} to ${max.toString()}`, (text) => {
    const value = parseWhole(text)
    if (value === undefined || value < options.min || value > max) return undefined
    return Number(value > Number.MAX_SAFE_INTEGER ? Number.MAX_SAFE_INTEGER : value)
  })
}

/** A 64-bit limit. Every negative value means "unlimited" and is parsed as -1. */
export function limitConfig(options: Options): ConfigDefinition<number> {
  const { parse } = longConfig({ ...options, min: -(2 ** 63) })
  return defineConfig(options, 'long', 'a whole number, negative for no limit', (text) => {
    const value = parse(text)
    return value === undefined ? undefined : Math.max(value, -1)
  })
}

/** A decimal number from `min` to `max`, both included. */
export function doubleConfig(options: Options & { min: number; max: number }): ConfigDefinition<number> {
  return defineConfig(options, 'double', `a number from ${options.min} to ${options.max}`, (text) => {
    if (!/^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text)) return undefined
    const value = Number(text)
    return value >= options.min && value <= options.max ? value : undefined
  })
}

/**
 * Defines a setting whose value is one of `words`. A static setting accepts any letter case. A dynamic one must match exactly,
 * because its text is stored and earlier releases must be able to read it.
 */
export function wordConfig<const W extends string>(
  options: Options & { words: readonly W[] },
): ConfigDefinition<W> {
  return defineConfig(options, 'string', oneOf(options.words), (text) =>
    options.words.find((word) =>
      options.update === 'read-only' ? word.toLowerCase() === text.toLowerCase() : word === text,
    ),
  )
}

/** A comma-separated list of `words`. Duplicates are dropped, as in Kafka. */
export function listConfig<W extends string>(
  options: Options & { words: readonly W[]; allowsEmpty?: boolean },
): ConfigDefinition<readonly W[]> {
  return defineConfig(options, 'list', `a list of ${options.words.join(', ')}`, (text) => {
    const found = splitList(text).map((item) => options.words.find((word) => word === item))
    if (found.length === 0 && (options.allowsEmpty !== true || text !== '')) return undefined
    return found.every((word) => word !== undefined) ? [...new Set(found)] : undefined
  })
}

/** Parts of a list value, without blanks and empty parts. */
export function splitList(text: string): string[] {
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

function oneOf(words: readonly string[]): string {
  return words.length === 1 ? words[0]! : `${words.slice(0, -1).join(', ')} or ${words.at(-1)!}`
}

function parseWhole(text: string): bigint | undefined {
  // 20 digits hold every 64-bit number. The limit keeps BigInt from parsing a huge string.
  return /^[+-]?\d{1,20}$/.test(text) ? BigInt(text.replace('+', '')) : undefined
}

/** A set of definitions, looked up by key. */
export class ConfigTable<S extends ConfigShape = ConfigShape> {
  readonly shape: S
  /** What kind of resource it configures, for messages: `topic` or `broker`. */
  readonly resource: string
  readonly #byName = new Map<string, ConfigDefinition<unknown>>()

  constructor(resource: string, shape: S) {
    this.resource = resource
    this.shape = shape
    for (const definition of Object.values(shape)) {
      assert(!this.#byName.has(definition.name), `Config ${definition.name} must be defined once`)
      this.#byName.set(definition.name, definition)
    }
  }

  get definitions(): readonly ConfigDefinition<unknown>[] {
    return Object.values(this.shape)
  }

  find(name: string): ConfigDefinition<unknown> | undefined {
    return this.#byName.get(name)
  }

  /** @throws {ConfigError} `CONFIG_UNKNOWN`, naming the nearest key. */
  get(name: string): ConfigDefinition<unknown> {
    const definition = this.#byName.get(name)
    if (definition !== undefined) return definition
    const nearest = nearestName(name, this.#byName.keys())
    const hint = nearest === null ? '' : `; the nearest is ${nearest}`
    throw new ConfigError(
      'CONFIG_UNKNOWN',
      name,
      `Cannot set ${this.resource} config ${quote(name)}: there is no such key${hint}`,
    )
  }

  /**
   * Checks one setting.
   *
   * @throws {ConfigError} `CONFIG_UNKNOWN`; `CONFIG_INVALID` with what was found and what is allowed.
   */
  check(name: string, text: string): void {
    parseConfig(this.get(name), text)
  }
}

/**
 * Parses one value; blanks around it do not count.
 *
 * @throws {ConfigError} `CONFIG_INVALID`.
 */
export function parseConfig<T>(definition: ConfigDefinition<T>, text: string, name = definition.name): T {
  const { lengthMax = CONFIG_VALUE_LENGTH_MAX } = definition
  if (text.length > lengthMax) {
    throw new ConfigError(
      'CONFIG_INVALID',
      name,
      `Cannot set ${name}: its value has ${text.length} characters, at most ${lengthMax} are allowed`,
    )
  }
  const value = definition.parse(text.trim())
  if (value !== undefined) return value
  const shown = definition.isSensitive ? 'the given value' : quote(text)
  throw new ConfigError(
    'CONFIG_INVALID',
    name,
    `Cannot set ${name} to ${shown}: it must be ${definition.allowed}`,
  )
}

/** Whether `parseConfig` accepts the text. */
export function isValidConfig(definition: ConfigDefinition<unknown>, text: string): boolean {
  const { lengthMax = CONFIG_VALUE_LENGTH_MAX } = definition
  return text.length <= lengthMax && definition.parse(text.trim()) !== undefined
}

/** Longest quotation of client text in a message, in characters. */
const QUOTED_LENGTH_MAX = 100

/** Client text for a message: escaped, without the credentials of a URL, and truncated if it is long. */
export function quote(given: string): string {
  const start = given.indexOf('://') + '://'.length
  const end = given.lastIndexOf('@')
  const hasCredentials = given.includes('://') && end > start
  const text = hasCredentials ? `${given.slice(0, start)}(hidden)${given.slice(end)}` : given
  const isLong = text.length > QUOTED_LENGTH_MAX
  return JSON.stringify(isLong ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text)
}

/** The known name with the smallest edit distance from `name`, or null if none is close enough to be a likely typo. */
function nearestName(name: string, known: Iterable<string>): string | null {
  const wanted = name.slice(0, QUOTED_LENGTH_MAX).toLowerCase()
  let best: string | null = null
  let bestDistance = Math.max(2, Math.floor(wanted.length / 3)) + 1
  for (const candidate of known) {
    if (Math.abs(wanted.length - candidate.length) >= bestDistance) continue
    const distance = editDistance(wanted, candidate)
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance]
  }
  return best
}
