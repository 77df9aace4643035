/**
 * Validates arguments that plain JavaScript can pass although TypeScript would reject them. An invalid value is
 * reported at once and by name, because it would otherwise be misread later or go unnoticed.
 */
import { ClientError } from './client-error.ts'

/** The options of a call that can only be aborted, and of one that also has a timeout. */
export const SIGNAL_OPTION = { signal: true } as const
export const WAIT_OPTIONS = { timeoutMs: true, signal: true } as const

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function checkObject(what: string, value: unknown): void {
  const fault = objectFault(what, value)
  if (fault !== null) throw fault
}

function objectFault(what: string, value: unknown): ClientError | null {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return null
  return new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${what}: ${show(value)}, expected an object`)
}

/**
 * @param what - Such as `the options of a client`.
 * @param known - The valid option names.
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT` if `options` is not an object or has an unknown name.
 */
export function checkOptions(what: string, options: unknown, known: Readonly<Record<string, true>>): void {
  const fault = optionsFault(what, options, known)
  if (fault !== null) throw fault
}

/** The error that `checkOptions` throws, or null. It never quotes an option's value, which may be a secret. */
export function optionsFault(
  what: string,
  options: unknown,
  known: Readonly<Record<string, true>>,
): ClientError | null {
  const fault = objectFault(what, options)
  if (fault !== null) return fault
  // Inherited names count too, so that a signal in place of the options is noticed. Inherited methods do not.
  for (const name in options as object) {
    if (Object.hasOwn(known, name)) continue
    const value: unknown = Reflect.get(options as object, name)
    if (value === undefined || (typeof value === 'function' && !Object.hasOwn(options as object, name)))
      continue
    const message = `Cannot use ${what}: unknown option '${name}', expected ${Object.keys(known).join(', ')}`
    return new ClientError('CLIENT_BAD_ARGUMENT', message)
  }
  return null
}

/** Returns `value` if it is one of `choices`. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function oneOf<T extends string>(name: string, value: T, choices: readonly T[]): T {
  if (choices.includes(value)) return value
  const wanted = choices.map((choice) => `'${choice}'`).join(', ')
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot use ${name}: ${show(value)}, expected one of ${wanted}`,
  )
}

/** Returns `value` if it is true or false: text such as 'false' would count as true. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function flag(name: string, value: boolean): boolean {
  if (typeof value === 'boolean') return value
  throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${name}: ${show(value)}, expected true or false`)
}

/**
 * Returns the method called `name` of an option's object, such as the `serialize` method of the `value` option. Undefined if the
 * option is absent.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`, for example if `json` is passed instead of `json()`.
 */
export function functionOf<N extends string, F>(
  option: string,
  given: { readonly [name in N]: F } | undefined,
  name: N,
): F | undefined {
  if (given === undefined) return undefined
  const found: unknown = (given as Partial<typeof given> | null)?.[name]
  if (typeof found === 'function') return found as F
  const message = `Cannot use ${option}: ${show(given)}, expected an object with a function '${name}', such as json()`
  throw new ClientError('CLIENT_BAD_ARGUMENT', message)
}

/** Validates a list of topic names. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function checkTopics(topics: unknown): void {
  if (Array.isArray(topics) && topics.every((topic) => typeof topic === 'string' && topic !== '')) return
  const message = `Cannot use topics: ${show(topics)}, expected an array of names, such as ['events']`
  throw new ClientError('CLIENT_BAD_ARGUMENT', message)
}

/** Validates a list of partitions, which may have further properties. @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function checkPartitions(attempted: string, partitions: unknown): void {
  checkList(attempted, partitions, { topic: 'events', partition: 0 })
}

/**
 * Validates an array whose elements are shaped like `example`: strings, or objects with its properties. Numbers must be integers.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`.
 */
export function checkList(
  attempted: string,
  list: unknown,
  example: string | Readonly<Record<string, unknown>>,
): void {
  const isAlike = (one: unknown): boolean => {
    if (typeof example === 'string') return typeof one === 'string'
    const parts = (one ?? {}) as Partial<Record<string, unknown>>
    return Object.entries(example).every(([name, wanted]) => {
      const part = parts[name] ?? undefined // Null becomes undefined, because `typeof null` is 'object'.
      return typeof wanted === 'number' ? Number.isSafeInteger(part) : typeof part === typeof wanted
    })
  }
  if (Array.isArray(list) && list.every(isAlike)) return
  const message = `${attempted}: ${show(list)}, expected an array such as ${JSON.stringify([example])}`
  throw new ClientError('CLIENT_BAD_ARGUMENT', message)
}

/** The largest offset or timestamp: Kafka's 2^63 - 1, which rounds to this number. */
export const INT64_MAX = 2 ** 63

/** Unlike `instanceof`, this also recognizes a value from another realm, such as a Jest sandbox. */
export function isDate(value: unknown): value is Date {
  return Object.prototype.toString.call(value) === '[object Date]'
}

export function isRegExp(value: unknown): value is RegExp {
  return Object.prototype.toString.call(value) === '[object RegExp]'
}

/** A point in time in ms since the Unix epoch. Not validated. */
export function millisecondsOf(time: Date | { readonly timestamp: number | Date }): number {
  const value = isDate(time) ? time : time.timestamp
  return isDate(value) ? value.getTime() : value
}

/** Longest text in a message, in characters. */
const SHOWN_MAX = 60

/** Formats any value for an error message. It never throws, unlike `JSON.stringify` with a circular value. */
export function show(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, SHOWN_MAX))
  if (typeof value === 'bigint') return `the BigInt ${value}`
  if (isDate(value) || isRegExp(value)) return String(value)
  if (typeof value === 'function') return 'a function'
  if (Array.isArray(value)) return `an array of ${value.length}`
  if (typeof value === 'object' && value !== null) {
    const names = Object.keys(value).join(', ')
    return names === '' ? 'an empty object' : `an object with ${names.slice(0, SHOWN_MAX)}`
  }
  return String(value)
}
