/** Locates a file of the package at run time. */

/**
 * Resolves `path` against a module URL. It avoids the literal `new URL(path, import.meta.url)`, which Next.js treats as a file to
 * bundle, failing the build if there is none.
 */
export function siblingUrl(path: string, moduleUrl: string): URL {
  return Reflect.construct(URL, [path, moduleUrl])
}
