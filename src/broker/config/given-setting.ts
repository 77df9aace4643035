/** The types that the readers of the broker configuration return, and the report that collects their problems. */
import { decodeText } from '../../base/decode-text.ts'
import { ConfigError } from '../../metadata/config-table.ts'

export interface GivenSetting {
  readonly name: string
  /** As written, without surrounding whitespace. */
  readonly value: string
  /** Such as `--port`, `MILLRACE_LOG_DIR` or `broker.properties:3`. */
  readonly source: string
  /** From a file only: the value as Java reads it, with escapes resolved. */
  readonly javaValue?: string
}

export type GivenSettings = ReadonlyMap<string, GivenSetting>

/** The files that settings refer to. */
export interface LocalFiles {
  /** Null if it cannot be read. */
  read(path: string): Uint8Array | null
  /** Empty if it is missing. */
  list(directory: string): readonly string[]
  isMountPoint(directory: string): boolean
  isWritable(directory: string): boolean
}

export function readText(files: LocalFiles | undefined, path: string): string | null {
  const bytes = files?.read(path) ?? null
  return bytes && decodeText(bytes)
}

/** Collects problems, so that one start reports all of them. */
export class ConfigReport {
  readonly warnings: string[] = []
  /** @internal */
  readonly refusals: string[] = []
  readonly #advice: string[] = []
  readonly #errors: ConfigError[] = []

  /** Adds a warning that asks the operator to edit a setting. The error of a failed start includes it too. @internal */
  advise(message: string): void {
    this.warnings.push(message)
    this.#advice.push(message)
  }

  /** Adds a reason to refuse a start, although the settings are valid. @internal */
  refuse(message: string): void {
    this.refusals.push(message)
  }

  add(error: ConfigError): void {
    this.#errors.push(error)
  }

  reject({ name, source }: GivenSetting, cause: string): void {
    this.add(new ConfigError('CONFIG_INVALID', name, `Cannot set ${name}: ${cause} (from ${source})`))
  }

  /** @internal */
  get hasErrors(): boolean {
    return this.#errors.length > 0
  }

  hasRejected(name: string): boolean {
    return this.#errors.some(({ key }) => key === name)
  }

  /** @throws {ConfigError} With the code and key of the first error, and one line for each. */
  throwIfAny(): void {
    const [first] = this.#errors
    if (first === undefined) return
    const lines = [...this.#errors.map(({ message }) => message), ...this.refusals, ...this.#advice]
    throw new ConfigError(first.code, first.key, lines.join('\n'))
  }
}
