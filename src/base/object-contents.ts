/** Finds the contents of an object beyond its own enumerable properties, so that no serializer stores it as an empty object. Data plane. */

type Properties = Readonly<Record<string, unknown>>

/** Returns a value's type tag, such as `Promise`, `Map` or `Object`. Unlike `instanceof`, it also works for objects of another realm. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

export function isDate(value: unknown): value is Date {
  return typeof value === 'object' && tagOf(value) === 'Date'
}

export function isThenable(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function'
}

/**
 * Whether a value is a promise, including a library's own promise or an unawaited query, whose properties are only internal
 * state. It requires `catch` too, because plain data may have a `then` method.
 */
export function isPromise(value: unknown): boolean {
  return isThenable(value) && typeof (value as Properties)['catch'] === 'function'
}

export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return (prototype === Object.prototype || prototype === null) && !isThenable(value)
}

/** Whether an object has contents that its own enumerable properties do not show. An object with only private fields cannot be detected. */
export function hidesContents(value: object): boolean {
  if (!showsNothing(value)) return false
  if (ArrayBuffer.isView(value)) return value.byteLength > 0
  return isOpaque(value) || inheritedNames(value).some((name) => readField(value, name) !== undefined)
}

/** Whether a value is not a plain object, and has no own enumerable properties except methods. */
export function showsNothing(value: object): boolean {
  return !isPlain(value) && Object.values(value).every((item) => typeof item === 'function')
}

/** Whether a value is a promise, a collection or another built-in object whose contents are not its properties. */
export function isOpaque(value: object): boolean {
  return isThenable(value) || tagOf(value) !== 'Object' || Symbol.iterator in value
}

/** The property names that an object inherits from its classes or from `Object.create(base)`. */
export function inheritedNames(value: object): string[] {
  return [...new Set(prototypesOf(value).flatMap((one) => Object.getOwnPropertyNames(one)))]
}

/** Whether an object inherits a getter. It calls none. */
export function hasGetters(value: object): boolean {
  return inheritedNames(value).some((name) => name !== '__proto__' && isGetter(value, name))
}

/** The values of an object's getters, and the values that it inherits from `Object.create(base)`. */
export function inheritedEntries(value: object): [string, unknown][] {
  return inheritedNames(value)
    .map((name): [string, unknown] => [name, readField(value, name)])
    .filter(([, item]) => item !== undefined)
}

export function classNameOf(value: object): string {
  const name: unknown = (value as { constructor?: { name?: unknown } }).constructor?.name
  return typeof name === 'string' && name !== '' ? name : 'an anonymous class'
}

/** Names a value that JSON would turn into something else, with the remedy. Null for any other value. */
export function lossOf(value: unknown): string | null {
  if (typeof value === 'number')
    return Number.isFinite(value) ? null : `${value}, which would become null. Give a finite number or null`
  const tag = tagOf(value)
  if (tag === 'Date' && Number.isNaN((value as Date).getTime()))
    return 'an invalid Date, which would become null. Give a valid one or null'
  if (tag === 'Error' || value instanceof Error)
    return 'an error, which would lose its message. Give the fields to store, such as error.message'
  if (ArrayBuffer.isView(value) || tag === 'ArrayBuffer' || tag === 'SharedArrayBuffer')
    return `an instance of ${tag}, which JSON cannot hold. Give an array, or text such as Base64`
  return null
}

function isGetter(value: object, name: string): boolean {
  const holder = [value, ...prototypesOf(value)].find((one) => Object.hasOwn(one, name))
  return holder !== undefined && 'get' in Object.getOwnPropertyDescriptor(holder, name)!
}

/**
 * Reads a data field of an object. Returns undefined for a method, and for data on a class's prototype, where generated code
 * keeps the defaults of unset fields.
 */
export function readField(value: object, name: string): unknown {
  const item = (value as Properties)[name]
  if (item === undefined || typeof item === 'function' || name === '__proto__') return undefined
  const holder = Object.hasOwn(value, name)
    ? undefined
    : prototypesOf(value).find((one) => Object.hasOwn(one, name))
  const isDefault =
    holder !== undefined &&
    Object.hasOwn(holder, 'constructor') &&
    'value' in Object.getOwnPropertyDescriptor(holder, name)!
  return isDefault ? undefined : item
}

function prototypesOf(value: object): object[] {
  const prototype = Object.getPrototypeOf(value) as object | null
  return prototype === null || prototype === Object.prototype ? [] : [prototype, ...prototypesOf(prototype)]
}
