/**
 * Reads the getters of an object that JSON would store as `{}`, and warns about it: a getter may expose a private field that was never
 * meant to be stored. Data plane.
 *
 * A serde belongs to no client and has no logger. Its warnings wait here until a client has serialized a value and logs them.
 *
 * Invariant: a logger is warned once for each class, and once for each getter that throws. A warning never contains a getter's value.
 */
import { inheritedNames, isGetter, readField } from './object-contents.ts'

/** The most warnings that may wait for a logger, for a program that calls serdes without a client. */
const PENDING_MAX = 100

type Fields = Readonly<Record<string, string>> & { readonly event: string }

interface Warning {
  readonly message: string
  readonly fields: Fields
}

const pending = new Set<Warning>()
/** The warnings by prototype, and then by the getter that threw. The key null stands for the warning about the class. */
const warnings = new WeakMap<object, Map<string | null, Warning>>()
/** The warnings that each logger has already logged. */
const logged = new WeakMap<object, WeakSet<Warning>>()

/**
 * Returns the values of the object's getters, and the values that it inherits from `Object.create(base)`. A getter that throws is
 * left out.
 *
 * @param advice - How the user can keep the getters from being stored.
 */
export function storedEntries(value: object, advice: string): [string, unknown][] {
  const entries: [string, unknown][] = []
  for (const name of inheritedNames(value)) {
    try {
      const item = readField(value, name)
      if (item !== undefined) entries.push([name, item])
    } catch {
      // The warning leaves out the getter's error, because its message may quote a private field.
      raise(value, name, (className) => ({
        message: `Cannot read the getter '${name}' of ${className} for JSON: it throws, so it is left out. ${advice}`,
        fields: { event: 'client.getter_failed', className, getter: name },
      }))
    }
  }
  raise(value, null, (className) => {
    const getters = entries.flatMap(([name]) => (isGetter(value, name) ? [name] : [])).join(', ')
    if (getters === '') return null
    return {
      message: `Storing the getters of ${className} as JSON (${getters}), which may expose private fields. ${advice}`,
      fields: { event: 'client.getters_stored', className, getters },
    }
  })
  return entries
}

/** Logs the warnings that serdes have raised since the last call, unless this logger has had them. */
export function logGetterWarnings(logger: { warn(message: string, fields: Fields): void }): void {
  if (pending.size === 0) return
  const known = logged.get(logger) ?? new WeakSet()
  logged.set(logger, known)
  const unknown = [...pending].filter((warning) => !known.has(warning))
  pending.clear()
  for (const warning of unknown) {
    known.add(warning)
    logger.warn(warning.message, { ...warning.fields, event: warning.fields.event })
  }
}

function raise(value: object, getter: string | null, describe: (className: string) => Warning | null): void {
  const prototype = Object.getPrototypeOf(value) as object
  const known = warnings.get(prototype) ?? new Map<string | null, Warning>()
  const warning = known.get(getter) ?? describe(classNameOf(value))
  if (warning === null) return
  warnings.set(prototype, known.set(getter, warning))
  if (pending.size < PENDING_MAX) pending.add(warning)
}

function classNameOf(value: object): string {
  const name: unknown = (value as { constructor?: { name?: unknown } }).constructor?.name
  return typeof name === 'string' && name !== '' ? name : 'an anonymous class'
}
