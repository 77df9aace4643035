/** Compares byte arrays natively. The default compares them as objects, which takes seconds for a megabyte. */
import { expect } from 'vitest'

expect.addEqualityTesters([
  (a: unknown, b: unknown) =>
    a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor
      ? Buffer.compare(a, b) === 0
      : undefined,
])
