/** Reads a YAML or JSON file, and finds the line of each of its values. */
import { createReadStream } from 'node:fs'
import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument, type Document } from 'yaml'
import type { Path } from '../../src/transfer/apply/declaration.ts'
import type { Context } from '../context.ts'
import { decodeText, findTextFault } from '../../src/base/decode-text.ts'
import { CommandError, describeError } from '../errors.ts'
import { EXIT, type ExitCode } from '../exit-codes.ts'
import { readAtMost } from '../read-at-most.ts'
import { findOverexpansion, findScalarFault } from './yaml-faults.ts'

const BYTES_MAX = 16 * 1_048_576
/** The limit on YAML aliases, which guards against exponential expansion. */
const ALIASES_MAX = 100_000
/** The maximum length in characters after all aliases are expanded. 10,000 topics that share 20 configs take about 7 million. */
const EXPANDED_LENGTH_MAX = 64 * 1_048_576

export class SourceFile {
  /** Whole numbers are bigints, so that no digit is lost. */
  readonly content: unknown
  readonly #name: string
  readonly #lines = new LineCounter()
  readonly #document: Document

  /** @param path - `-` for stdin. */
  static async read({ input }: Context, path: string): Promise<SourceFile> {
    const name = path === '-' ? 'stdin' : path
    const bytes = await readAtMost(path === '-' ? input : createReadStream(path), BYTES_MAX).catch(
      (error: unknown) => {
        throw new CommandError(
          describeError(error).exitCode,
          `Cannot read ${name}: ${(error as Error).message}`,
        )
      },
    )
    if (bytes === null) throw new CommandError(EXIT.usage, `Cannot read ${name}: it has more than 16 MiB`)
    return new SourceFile(
      name,
      decodeText(bytes).replace(/\r+\n?/g, (end) => (end.endsWith('\n') ? '\n' : '\n'.repeat(end.length))),
    )
  }

  private constructor(name: string, text: string) {
    this.#name = name
    // Turn off `prettyErrors`, which would quote the offending line. That line may hold a password.
    const options = {
      lineCounter: this.#lines,
      prettyErrors: false,
      intAsBigInt: true,
      merge: true,
      logLevel: 'error',
    } as const
    this.#document = parseDocument(text, options)
    const [problem] = [...this.#document.errors, ...this.#document.warnings]
    const fault =
      findScalarFault(this.#document, text, (offset) => this.#lineOf(offset)) ??
      (problem === undefined ? null : findTextFault(text, 'name', ...problem.pos))
    if (fault !== null)
      throw new CommandError(
        EXIT.usage,
        `Cannot apply ${name}, line ${fault.line}: ${fault.cause}`,
        fault.remedy,
      )
    if (problem !== undefined) {
      const cause =
        problem.code === 'MULTIPLE_DOCS' ? 'a second document starts here' : withoutText(problem.message)
      throw this.#error(problem.pos[0], cause)
    }
    const excess = findOverexpansion(this.#document, text.length, EXPANDED_LENGTH_MAX)
    if (excess !== null)
      throw this.#error(excess, 'with its aliases written out, the file has more than 64 MiB')
    try {
      this.content = this.#document.toJS({ maxAliasCount: ALIASES_MAX })
    } catch (error) {
      const { message } = error as Error
      const alias = /Unresolved alias.*: (.+)$/.exec(message)?.[1]
      throw this.#error(
        alias === undefined ? 0 : Math.max(0, text.indexOf(`*${alias}`)),
        withoutText(message),
      )
    }
  }

  /** Names the line of the value at `path`, or of the nearest value that contains it. */
  errorAt(path: Path, cause: string, advice: string | null = null, exitCode?: ExitCode): CommandError {
    let node: unknown = this.#document.contents
    let offset = 0
    for (const step of path) {
      if (isAlias(node)) node = node.resolve(this.#document)
      const pair = isMap(node)
        ? node.items.find(({ key }) => isScalar(key) && String(key.value) === step)
        : undefined
      node = isSeq(node) ? node.items[Number(step)] : pair?.value
      const start = pair?.key ?? node
      if (!isNode(start)) break
      offset = start.range?.[0] ?? offset
    }
    return this.#error(offset, cause, advice, exitCode)
  }

  #lineOf(offset: number): number {
    return Math.max(1, this.#lines.linePos(offset).line)
  }

  #error(
    offset: number,
    cause: string,
    advice: string | null = null,
    exitCode: ExitCode = EXIT.usage,
  ): CommandError {
    return new CommandError(
      exitCode,
      `Cannot apply ${this.#name}, line ${this.#lineOf(offset)}: ${cause}`,
      advice ?? 'Nothing was changed',
    )
  }
}

/** Removes the part of a parser message after the colon. That part quotes the file, which may contain a password. */
function withoutText(message: string): string {
  return message.replace(/: [^]*/, '')
}
