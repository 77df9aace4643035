/**
 * The partitions (as cursors, which hold their copy state) that take part in one request. The response is ignored for any cursor
 * that has restarted since the request began.
 */
import { ClientError } from '../client/client-error.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'
import type { Cursor } from './cursor.ts'

export type Kind = 'describe' | 'validate' | 'fetch' | 'write'
export type Cause = ClientError | MirrorFinding

export class CursorGroup {
  cursors: readonly Cursor[]
  readonly #kind: Kind
  readonly #attempts: ReadonlyMap<Cursor, number>
  readonly #fail: (cursor: Cursor, cause: Cause) => void

  constructor(cursors: readonly Cursor[], kind: Kind, fail: (cursor: Cursor, cause: Cause) => void) {
    this.cursors = cursors
    this.#kind = kind
    this.#fail = fail
    this.#attempts = new Map(cursors.map((cursor) => [cursor, cursor.attempt]))
    for (const cursor of cursors) cursor.busy.add(kind)
  }

  keep(cursors: readonly Cursor[]): void {
    this.cursors = cursors
  }

  each(apply: (cursor: Cursor, index: number) => Cause | null): void {
    for (const [index, cursor] of this.cursors.entries()) {
      const cause = cursor.attempt === this.#attempts.get(cursor) ? apply(cursor, index) : null
      if (cause !== null) this.#fail(cursor, cause)
    }
  }

  settle<Result>(
    results: readonly (Result | ClientError)[],
    apply: (cursor: Cursor, result: Result, index: number) => Cause | null,
  ): void {
    this.each((cursor, index) => {
      const result = results[index]!
      return result instanceof ClientError ? result : apply(cursor, result, index)
    })
  }

  failAll(error: ClientError): void {
    this.each(() => error)
  }

  release(): void {
    for (const cursor of this.#attempts.keys()) cursor.busy.delete(this.#kind)
  }
}
