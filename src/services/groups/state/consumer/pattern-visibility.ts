/**
 * Limits the regular expressions of a group to topics that their subscribers may describe. Each expression is resolved with
 * the permissions of the member that last sent a heartbeat with it. This state is not stored.
 */

/** The topics that a client may describe. */
export interface VisibleTopics {
  /** A token that is replaced by a new object whenever ACLs change. */
  readonly version: object
  readonly includes: (topic: string) => boolean
}

export class PatternVisibility {
  readonly #byPattern = new Map<string, VisibleTopics | undefined>()
  readonly #versions = new Map<string, object>()
  /**
   * The visible topics of the last heartbeat sender that may not describe all topics. After a failover, they are the fallback
   * filter for each regular expression, until one of that expression's own subscribers sends a heartbeat.
   */
  #latest: VisibleTopics | undefined

  /**
   * @param visible - The topics that the sender may describe; undefined if it may describe all.
   * @returns Whether the group must resolve its expressions again.
   */
  noteHeartbeat(pattern: string | null, visible: VisibleTopics | undefined): boolean {
    this.#latest = visible ?? this.#latest
    if (pattern === null || pattern === '') return false
    const isFirst = !this.#byPattern.has(pattern)
    this.#byPattern.set(pattern, visible)
    if (visible === undefined) return isFirst && this.#latest !== undefined
    const hasChanged = this.#versions.get(pattern) !== visible.version
    this.#versions.set(pattern, visible.version)
    return hasChanged
  }

  /** Forgets the expressions that the group does not use. */
  keepOnly(patterns: { has(pattern: string): boolean }): void {
    for (const pattern of this.#byPattern.keys()) {
      if (patterns.has(pattern)) continue
      this.#byPattern.delete(pattern)
      this.#versions.delete(pattern)
    }
  }

  filter(pattern: string, topics: readonly string[] | null): readonly string[] | null {
    const visible = this.#byPattern.has(pattern) ? this.#byPattern.get(pattern) : this.#latest
    return visible === undefined || topics === null ? topics : topics.filter(visible.includes)
  }
}
