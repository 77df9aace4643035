/** Copies an argument that is read after its call has returned, because the application may change it meanwhile. Control plane. */
import { isBytes } from '../bytes/is-bytes.ts'

/** Copies bytes, arrays and plain objects at any depth. Anything else, such as a signal or a cyclic reference, is shared. */
export function copyArgument<T>(value: T, ancestors: readonly unknown[] = []): T {
  // Use the `slice` of `Uint8Array`, because the `slice` of a `Buffer` does not copy.
  if (isBytes(value)) return Uint8Array.prototype.slice.call(value) as T
  if (typeof value !== 'object' || value === null || ancestors.includes(value)) return value
  const path = [...ancestors, value]
  if (Array.isArray(value)) return value.map((item: unknown) => copyArgument(item, path)) as T
  // Recognize a plain object by the length of its prototype chain, because another realm, such as Jest's, has its own `Object.prototype`.
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return value
  const entries = Object.entries(value as Record<string, unknown>)
  return Object.fromEntries(entries.map(([name, item]) => [name, copyArgument(item, path)])) as T
}

/** Copies an options object. It also reads each known option by name, because a proxy or a class instance may not enumerate it. */
export function copyOptions<T>(options: T, known: Readonly<Record<string, true>>): T {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) return options
  const named = Object.keys(known).map((name) => [name, (options as Record<string, unknown>)[name]] as const)
  return copyArgument({ ...Object.fromEntries(named), ...options })
}
