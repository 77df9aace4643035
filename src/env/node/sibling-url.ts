/** Locates a file of the package at run time. */

/** Next.js takes `new URL(path, import.meta.url)` for a file to bundle, and fails the application's build if it cannot find one. */
export function siblingUrl(path: string, moduleUrl: string): URL {
  return Reflect.construct(URL, [path, moduleUrl])
}
