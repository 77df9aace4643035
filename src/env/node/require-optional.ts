/** Loads an optional native package from the installation, in a way that bundlers leave alone. */
import { createRequire } from 'node:module'

/** @throws If the package is not installed, or has no binary for this platform. */
export function requireOptional(name: string): unknown {
  // Call `createRequire` indirectly: Turbopack follows a direct call, and then fails the application's build on the package's binary.
  const load = Reflect.apply(createRequire, undefined, [import.meta.url]) as (name: string) => unknown
  return load(name)
}
