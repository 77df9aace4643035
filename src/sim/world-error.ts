/** The errors of a simulated world. Errors of the code under test pass through unchanged. */

export type WorldErrorCode =
  /** An option or argument is invalid. */
  | 'WORLD_BAD_ARGUMENT'
  /** A wait exceeded its virtual time limit. */
  | 'WORLD_TIMED_OUT'
  /** The world was closed, perhaps while something waited in it. */
  | 'WORLD_CLOSED'
  /** A client was requested on a machine that is down. */
  | 'WORLD_MACHINE_DOWN'

export class WorldError extends Error {
  override readonly name = 'WorldError'
  readonly code: WorldErrorCode

  constructor(code: WorldErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** Checks that an argument is a number in `[min, max]`. @throws {WorldError} `WORLD_BAD_ARGUMENT`. */
export function checkNumber(name: string, value: number, min: number, max = Infinity): number {
  if (typeof value === 'number' && value >= min && value <= max) return value
  const range = max === Infinity ? `${min} or more` : `${min} to ${max}`
  throw new WorldError('WORLD_BAD_ARGUMENT', `Cannot use ${name}: ${value}, expected ${range}`)
}

/** @throws {WorldError} `WORLD_BAD_ARGUMENT` if `options` has a name that is not in `known`. */
export function checkNames(call: string, options: object, known: readonly string[]): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue
    const message = `Cannot use the options of ${call}: unknown option '${name}', expected ${known.join(', ')}`
    throw new WorldError('WORLD_BAD_ARGUMENT', message)
  }
}
