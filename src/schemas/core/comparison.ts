/**
 * Compares recursive types in bounded time. A pair of types is assumed to be compatible while it is being compared. If that
 * proves wrong, the results that relied on it are discarded.
 */
import type { Finding } from './format.ts'
import { COMPARISON_STEPS_MAX, FINDINGS_MAX } from './limits.ts'
import { SchemaFault } from './schema-fault.ts'

export class Comparison {
  readonly #ids = new Map<unknown, number>()
  readonly #results = new Map<string, Finding[]>()
  /** The keys of `#results` without findings, oldest first. */
  readonly #compatible: string[] = []
  #stepCount = 0

  /** @param parts - What identifies the comparison, such as the reader's and the writer's type. */
  once(parts: readonly unknown[], place: string, compare: () => Finding[]): Finding[] {
    this.step(place)
    const key = parts.map((part) => this.#idOf(part)).join()
    const known = this.#results.get(key)
    if (known !== undefined) return known
    const start = this.#compatible.push(key) - 1
    this.#results.set(key, [])
    const findings = [...new Set(compare())].slice(0, FINDINGS_MAX)
    if (findings.length === 0) return findings
    for (const assumed of this.#compatible.splice(start)) this.#results.delete(assumed)
    this.#results.set(key, findings)
    return findings
  }

  step(place: string): void {
    if (++this.#stepCount > COMPARISON_STEPS_MAX)
      throw new SchemaFault(place, `the comparison takes more than ${COMPARISON_STEPS_MAX} steps`)
  }

  #idOf(part: unknown): number {
    const id = this.#ids.get(part) ?? this.#ids.size
    this.#ids.set(part, id)
    return id
  }
}
