/** The routes for the config and mode of a subject or of the registry, and for the highest ID. */
import {
  checkWritable,
  describeScope,
  effectiveConfig,
  effectiveMode,
  liveVersions,
} from './state/registry-queries.ts'
import type { RegistryState } from './state/registry-state.ts'
import type { RegistryConfig } from './state/schema-record.ts'
import { RegistryError } from '../../schemas/core/registry-error.ts'
import {
  COMPATIBILITY_LEVELS,
  COMPATIBILITY_POLICIES,
  REGISTRY_MODES,
  type RegistryMode,
} from '../../schemas/core/schema-types.ts'
import type { Handle } from './registry-route.ts'

const UNSUPPORTED_CONFIGS = [
  'alias',
  'compatibilityGroup',
  'defaultMetadata',
  'overrideMetadata',
  'defaultRuleSet',
  'overrideRuleSet',
]

export const getConfig: Handle = ({ shard, input }) =>
  shard.query((state) =>
    input.flag('defaultToGlobal') ? effectiveConfig(state, input.scope) : ownConfig(state, input.scope),
  )

export const putConfig: Handle = ({ shard, input, owner }) => {
  const compatibility = input.choice('compatibility', COMPATIBILITY_LEVELS, 'INVALID_COMPATIBILITY')
  const compatibilityPolicy = input.choice(
    'compatibilityPolicy',
    COMPATIBILITY_POLICIES,
    'INVALID_COMPATIBILITY',
  )
  const normalize = input.body['normalize'] ?? undefined
  input.refuseFields(UNSUPPORTED_CONFIGS, 'NOT_PERMITTED')
  if (
    (normalize !== undefined && typeof normalize !== 'boolean') ||
    (compatibility ?? compatibilityPolicy ?? normalize) === undefined
  )
    throw new RegistryError(
      'INVALID_COMPATIBILITY',
      'Cannot set the config: expected "compatibility", "compatibilityPolicy", or "normalize" as true or false',
    )
  const subject = input.scope
  return shard.change(owner, (state) => {
    if (!input.flag('import')) checkWritable(state, subject)
    const before = state.configs.get(subject)
    const value = {
      compatibilityLevel: compatibility ?? before?.compatibilityLevel,
      compatibilityPolicy: compatibilityPolicy ?? before?.compatibilityPolicy,
      normalize: normalize ?? before?.normalize,
      owner,
    }
    return {
      records: [{ kind: 'config', subject, value }],
      result: { compatibility, compatibilityPolicy, normalize },
    }
  })
}

export const deleteConfig: Handle = ({ shard, input: { scope: subject }, owner }) =>
  shard.change(owner, (state) => {
    checkWritable(state, subject)
    return { records: [{ kind: 'config', subject, value: null }], result: ownConfig(state, subject) }
  })

export const getMode: Handle = ({ shard, input }) =>
  shard.query((state) => ({
    mode: input.flag('defaultToGlobal') ? effectiveMode(state, input.scope) : ownMode(state, input.scope),
  }))

export const putMode: Handle = ({ shard, input, owner }) => {
  const mode = input.choice('mode', REGISTRY_MODES, 'INVALID_MODE')
  if (mode === undefined)
    throw new RegistryError('INVALID_MODE', 'Cannot set the mode: the body has no "mode"')
  const subject = input.scope
  return shard.change(owner, (state) => {
    const isUsed = (): boolean =>
      (subject === null ? state.subjects() : [subject]).some((one) => liveVersions(state, one).length > 0)
    if (mode === 'IMPORT' && effectiveMode(state, subject) !== 'IMPORT' && !input.flag('force') && isUsed())
      throw new RegistryError(
        'NOT_PERMITTED',
        `Cannot set the mode of ${describeScope(subject)} to IMPORT: it has schemas; pass force=true to do so anyway`,
      )
    return { records: [{ kind: 'mode', subject, value: { mode, owner } }], result: { mode } }
  })
}

export const deleteMode: Handle = ({ shard, input: { scope: subject }, owner }) =>
  shard.change(owner, (state) => ({
    records: [{ kind: 'mode', subject, value: null }],
    result: { mode: ownMode(state, subject) },
  }))

export const getHighestId: Handle = ({ shard, input }) => {
  const abilities = { predictsImports: true, hasExtensions: true }
  return shard.query(({ highestId }) => ({ id: highestId, ...(input.flag('import') && abilities) }))
}

export const raiseHighestId: Handle = ({ shard, input, owner }) => {
  const id = input.number('id') ?? 0
  return shard.change(owner, (state) => ({
    records: state.reserve(id),
    result: { id: Math.max(id, state.highestId) },
  }))
}

function ownConfig(state: RegistryState, subject: string | null): RegistryConfig {
  if (subject === null) return effectiveConfig(state, null)
  const config = state.configs.get(subject)
  if (config === undefined)
    throw new RegistryError(
      'NO_SUBJECT_CONFIG',
      `Cannot find a config of ${describeScope(subject)}: it uses that of the registry`,
    )
  const { compatibilityLevel, compatibilityPolicy, normalize } = config
  return { compatibilityLevel, compatibilityPolicy, normalize }
}

function ownMode(state: RegistryState, subject: string | null): RegistryMode {
  const mode = subject === null ? effectiveMode(state, null) : state.modes.get(subject)?.mode
  if (mode !== undefined) return mode
  throw new RegistryError(
    'NO_SUBJECT_MODE',
    `Cannot find a mode of ${describeScope(subject)}: it uses that of the registry`,
  )
}
