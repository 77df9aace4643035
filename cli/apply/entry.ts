/** One mapping of a file, with typed access to its fields. Every error has the path of the field. */
import { DeclarationError, type Path } from '../../src/transfer/apply/declaration.ts'
import { nearestName } from '../nearest.ts'

export class Entry {
  readonly path: Path
  readonly #fields: ReadonlyMap<string, unknown>

  /** @param known - Null if any field is allowed. */
  constructor(value: unknown, path: Path, known: readonly string[] | null) {
    this.path = path
    if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype)
      throw new DeclarationError(
        path,
        `expected a mapping${known === null ? '' : ` with fields such as ${known[0]!}`}`,
      )
    this.#fields = new Map(Object.entries(value))
    const unknown = this.keys().find((key) => known?.includes(key) === false)
    if (unknown === undefined || known === null) return
    const meant = nearestName(unknown, known)
    const hint = meant === null ? `. The fields are ${known.join(', ')}` : `; did you mean ${meant}?`
    throw this.error(unknown, `unknown field ${JSON.stringify(unknown.slice(0, 100))}${hint}`)
  }

  keys(): string[] {
    return [...this.#fields.keys()]
  }

  has(key: string): boolean {
    return this.#fields.has(key)
  }

  get(key: string): unknown {
    return this.#fields.get(key)
  }

  error(key: string, cause: string): DeclarationError {
    return new DeclarationError([...this.path, key], cause)
  }

  /** Reads a list of mappings. A key without a value is an error, not an empty list, because the file could have been truncated. */
  entries(key: string, known: readonly string[]): Entry[] | null {
    const list = this.get(key)
    if (list === undefined) return null
    if (!Array.isArray(list)) throw this.error(key, `${key} must be a list. An empty one is written []`)
    return list.map((item, index) => new Entry(item, [...this.path, key, index], known))
  }

  name(): string {
    const name = this.text('name')
    if (name === undefined) throw new DeclarationError(this.path, 'the field name is missing')
    return name
  }

  text(key: string): string | undefined {
    return this.has(key) ? this.#checkText(key, this.get(key)) : undefined
  }

  /** Reads a field that holds either one string or a list of strings. */
  texts(key: string): string[] {
    const list: unknown[] = [this.has(key) ? this.get(key) : []].flat()
    if (this.has(key) && list.length === 0) throw this.error(key, `${key} is an empty list`)
    return list.map((value) => this.#checkText(key, value))
  }

  /** Reads a number or boolean field, and also accepts it in quotes, which templates often add. */
  unquoted(key: string): unknown {
    const value = this.get(key)
    if (typeof value !== 'string') return value
    const text = value.trim()
    if (/^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
    return /^[+-]?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text) ? Number(text) : value
  }

  flag(key: string): boolean {
    const value = this.has(key) ? this.unquoted(key) : false
    if (typeof value !== 'boolean') throw this.error(key, `${key} must be true or false`)
    return value
  }

  number(key: string): number | undefined {
    const value = this.unquoted(key)
    if (value === undefined) return undefined
    if (typeof value === 'bigint' || Number.isFinite(value)) return Number(value)
    throw this.error(key, `${key} must be a number`)
  }

  count(key: string, max: number): number | undefined {
    const value = this.number(key)
    if (value === undefined || (Number.isInteger(value) && value >= 1 && value <= max)) return value
    throw this.error(key, `${key} must be a whole number from 1 to ${max}`)
  }

  #checkText(key: string, value: unknown): string {
    if (typeof value === 'string' && value !== '' && !value.includes('\0')) return value
    const isScalar = value !== null && typeof value !== 'object' && typeof value !== 'string'
    throw this.error(key, `${key} must be text that is not empty${isScalar ? '. Put it in quotes' : ''}`)
  }
}
