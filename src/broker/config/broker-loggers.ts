/**
 * The BROKER_LOGGER config resource (KIP-412). Levels belong to one broker process: they are not written to the metadata
 * log, and a restart resets them.
 */
import type { Logger } from '../../env/index.ts'
import {
  LEVEL_NAMES,
  levelsOf,
  LOGGER_NAMES,
  ROOT_LOGGER,
  type LevelName,
  type LogLevels,
} from '../../env/log-levels.ts'
import { DELETE_OPERATION, SET_OPERATION, type DescribedConfig } from '../../metadata/config-codes.ts'
import { quote } from '../../metadata/config-table.ts'
import type { ErrorName } from '../../protocol/errors.ts'

export const BROKER_LOGGER_RESOURCE = 8
const DYNAMIC_BROKER_LOGGER_SOURCE = 6
const UNKNOWN_CONFIG_TYPE = 0

export interface ConfigFailure {
  readonly error: ErrorName
  readonly message: string
}

export function findLogLevels(
  logger: Logger,
  nodeId: number,
  resourceName: string,
): LogLevels | ConfigFailure {
  const failure = (cause: string): ConfigFailure => ({
    error: 'INVALID_REQUEST',
    message: `Cannot access the loggers of broker ${quote(resourceName)}: ${cause}`,
  })
  if (resourceName !== String(nodeId)) return failure(`the request was sent to broker ${nodeId}`)
  return levelsOf(logger) ?? failure('the program that embeds the broker controls its logging')
}

export function describeLoggers(levels: LogLevels): DescribedConfig[] {
  return LOGGER_NAMES.map((name) => ({
    name,
    value: levels.get(name),
    readOnly: false,
    configSource: DYNAMIC_BROKER_LOGGER_SOURCE,
    isSensitive: false,
    synonyms: [],
    configType: UNKNOWN_CONFIG_TYPE,
    documentation: null,
  }))
}

/** Applies all operations or none. */
export function alterLoggers(
  levels: LogLevels,
  operations: readonly {
    readonly name: string
    readonly configOperation: number
    readonly value: string | null
  }[],
  validateOnly: boolean,
): ConfigFailure | null {
  const changes = new Map<string, LevelName | null>()
  for (const { name, configOperation, value } of operations) {
    const failure = (error: ErrorName, cause: string): ConfigFailure => ({
      error,
      message: `Cannot alter logger ${quote(name)}: ${cause}`,
    })
    if (changes.has(name)) return failure('INVALID_REQUEST', 'it appears more than once')
    if (configOperation !== SET_OPERATION && configOperation !== DELETE_OPERATION)
      return failure('INVALID_REQUEST', 'only SET and DELETE are supported')
    if (!LOGGER_NAMES.includes(name))
      return failure('INVALID_CONFIG', `it does not exist. The loggers are ${LOGGER_NAMES.join(', ')}`)
    const level = configOperation === DELETE_OPERATION ? null : LEVEL_NAMES.find((each) => each === value)
    if (level === undefined)
      return failure(
        value === null ? 'INVALID_REQUEST' : 'INVALID_CONFIG',
        `the level must be one of ${LEVEL_NAMES.join(', ')}`,
      )
    if (level === null && name === ROOT_LOGGER)
      return failure('INVALID_REQUEST', 'the root level cannot be deleted')
    changes.set(name, level)
  }
  if (!validateOnly) for (const [name, level] of changes) levels.set(name, level)
  return null
}
