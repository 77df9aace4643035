/**
 * Kafka's numeric codes for config sources, types and operations, and the conversion of a setting to the form that
 * DescribeConfigs and CreateTopics return.
 */
import type { ExplainedConfig } from './config-resolution.ts'
import { splitList, type ConfigSource, type ConfigType } from './config-table.ts'

export const configSourceCodes: Readonly<Record<ConfigSource, number>> = {
  'dynamic topic': 1,
  'dynamic broker': 2,
  'dynamic default broker': 3,
  'static broker': 4,
  default: 5,
  'dynamic client metrics': 7,
  'dynamic group': 8,
}

export const configTypeCodes: Readonly<Record<ConfigType, number>> = {
  boolean: 1,
  string: 2,
  int: 3,
  long: 5,
  double: 6,
  list: 7,
}

/** Operations of IncrementalAlterConfigs. */
export const SET_OPERATION = 0
export const DELETE_OPERATION = 1
export const APPEND_OPERATION = 2
export const SUBTRACT_OPERATION = 3
/** An operation specific to Millrace, since 0.5.0: sets a key unless the resource already has it. */
export const SET_IF_ABSENT_OPERATION = 100
/** An operation specific to Millrace, from feature level 9: adds items to an ordered list, as `mergePriorities` does. */
export const MERGE_OPERATION = 101

/** One entry of a DescribeConfigs response; a CreateTopics response has the first five fields. */
export interface DescribedConfig {
  readonly name: string
  /** Null for a sensitive setting. */
  readonly value: string | null
  readonly readOnly: boolean
  readonly configSource: number
  readonly isSensitive: boolean
  readonly synonyms: { readonly name: string; readonly value: string | null; readonly source: number }[]
  readonly configType: number
  readonly documentation: string | null
}

export function describeConfig(
  explained: ExplainedConfig,
  options: { readonly withSynonyms: boolean; readonly withDocumentation: boolean },
): DescribedConfig {
  const { definition } = explained
  // For a client metrics subscription, Kafka lists only the value itself, without the default.
  const candidates =
    explained.source === 'dynamic client metrics' ? explained.candidates.slice(0, 1) : explained.candidates
  const shown = (value: string): string | null =>
    definition.isSensitive ? null : canonicalText(definition.type, value)
  return {
    name: definition.name,
    value: shown(explained.value),
    readOnly: definition.update === 'read-only',
    configSource: configSourceCodes[explained.source],
    isSensitive: definition.isSensitive,
    synonyms: options.withSynonyms
      ? candidates.map(({ name, value, source }) => ({
          name,
          value: shown(value),
          source: configSourceCodes[source],
        }))
      : [],
    configType: configTypeCodes[definition.type],
    documentation: options.withDocumentation ? definition.documentation : null,
  }
}

/** A valid value as Kafka prints it. Tools that reconcile configs compare this text. */
function canonicalText(type: ConfigType, text: string): string {
  if (text === '') return text
  switch (type) {
    case 'boolean':
      return text.toLowerCase()
    case 'int':
    case 'long':
      return BigInt(text).toString()
    case 'double':
      return javaDoubleText(Number(text))
    case 'list':
      return [...new Set(splitList(text))].join(',')
    case 'string':
      return text
  }
}

function javaDoubleText(value: number): string {
  const isPlain = value === 0 || (value >= 1e-3 && value < 1e7)
  const [digits = '', exponent] = (isPlain ? String(value) : value.toExponential()).split('e')
  return (
    (digits.includes('.') ? digits : `${digits}.0`) + (exponent === undefined ? '' : `E${Number(exponent)}`)
  )
}
