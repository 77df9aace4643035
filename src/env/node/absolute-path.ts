/** Converts a user-supplied path to the form that the file port requires. */
import { resolve, sep } from 'node:path'

/** @param path - Absolute, or relative to where the process was started. @returns Absolute, with `/` between names. */
export function absolutePath(path: string): string {
  return resolve(path).split(sep).join('/')
}
