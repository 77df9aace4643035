/**
 * Paths of the file port: absolute (on Windows `C:/…`), `/` between the parts, no `.` or `..`. They are validated here, so that
 * every adapter accepts the same paths.
 */
import { FileError } from './files.ts'

/**
 * The parts of a path, none for the root.
 *
 * @throws {FileError} `FILE_NO_ACCESS` for a relative path or a `.`, `..`, NUL or backslash in it: nothing in the
 *   broker builds such a path, so it must come from untrusted input (faults.md X21).
 */
export function pathParts(path: string): string[] {
  const parts = path.split('/').filter((part) => part !== '')
  const isSafe =
    (path.startsWith('/') || /^[A-Za-z]:\//.test(path)) &&
    parts.every((part) => part !== '.' && part !== '..' && !part.includes('\0') && !part.includes('\\'))
  if (!isSafe) {
    throw new FileError(
      'FILE_NO_ACCESS',
      `Cannot use a path: ${JSON.stringify(path)} is not plain and absolute`,
      path,
    )
  }
  return parts
}

/** The directory that holds `path`; the root's is the root. */
export function parentOf(path: string): string {
  const parts = pathParts(path)
  const root = path.startsWith('/') ? '/' : `${parts.shift()!}/`
  return root + parts.slice(0, -1).join('/')
}
