/**
 * Log levels that can change at run time, exposed as Kafka's broker loggers (KIP-412). A logger is the part of an event
 * code before the dot: `raft` covers `raft.*`. A logger without its own level inherits that of `root`.
 */
import type { Logger } from './logger.ts'

/** Kafka's level names, most verbose first. Nothing is logged at TRACE or FATAL. */
export const LEVEL_NAMES = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERROR', 'FATAL', 'OFF'] as const
export type LevelName = (typeof LEVEL_NAMES)[number]

export const ROOT_LOGGER = 'root'
export const LOGGER_NAMES: readonly string[] = [
  ROOT_LOGGER,
  'broker',
  'config',
  'controller',
  'coordinator',
  'group',
  'http',
  'log',
  'network',
  'partition',
  'peer',
  'raft',
  'replication',
]

export class LogLevels {
  readonly #initial: LevelName
  #root: LevelName
  readonly #overrides = new Map<string, LevelName>()

  constructor(root: LevelName) {
    this.#initial = root
    this.#root = root
  }

  get(logger: string): LevelName {
    return this.#overrides.get(logger) ?? this.#root
  }

  /** @param level - Null makes the logger inherit from root again. */
  set(logger: string, level: LevelName | null): void {
    if (level === null) this.#overrides.delete(logger)
    else if (logger === ROOT_LOGGER) this.#root = level
    else this.#overrides.set(logger, level)
  }

  isEnabled(level: LevelName, event: unknown): boolean {
    const threshold =
      this.#overrides.size > 0 && typeof event === 'string' ? this.get(event.split('.', 1)[0]!) : this.#root
    if (LEVEL_NAMES.indexOf(level) >= LEVEL_NAMES.indexOf(threshold)) return true
    // Audit events are always logged at the initial level, so that no request can suppress them.
    const isAudit = typeof event === 'string' && event.startsWith('audit.')
    return isAudit && LEVEL_NAMES.indexOf(level) >= LEVEL_NAMES.indexOf(this.#initial)
  }
}

export interface AdjustableLogger extends Logger {
  readonly levels: LogLevels
}

/** Null for a logger that the embedding program supplied, which does its own filtering. */
export function levelsOf(logger: Logger): LogLevels | null {
  return 'levels' in logger && logger.levels instanceof LogLevels ? logger.levels : null
}
