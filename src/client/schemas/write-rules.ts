/** Finds the data rules that a serializer must run before it writes. This client runs none, so it refuses such a schema. */
import { ClientError } from '../client-error.ts'
import type { RegisteredSchema } from './schema-types.ts'

/** The modes in which a rule runs only when a record is read. A rule with no mode, or an unknown one, counts as a write rule. */
const READ_MODES: readonly unknown[] = ['READ', 'UPGRADE', 'DOWNGRADE', 'UPDOWN']

/** Returns the error for encoding with this schema, or null if it has no enabled write rule. */
export function findRuleRefusal({
  id,
  ruleSet,
}: Pick<RegisteredSchema, 'id' | 'ruleSet'>): ClientError | null {
  const rule = [ruleSet?.['domainRules'], ruleSet?.['encodingRules']]
    .flatMap((rules): unknown[] => (Array.isArray(rules) ? rules : []))
    .map((one) => Object(one) as Readonly<Record<string, unknown>>)
    .find(
      ({ mode, disabled, onFailure }) =>
        // `onFailure` has one action, or two: for writing and then for reading. With NONE, the rule may be left out.
        disabled !== true && !READ_MODES.includes(mode) && String(onFailure).split(',')[0]!.trim() !== 'NONE',
    )
  if (rule === undefined) return null
  const { name, type } = rule
  return new ClientError(
    'CLIENT_BAD_FORMAT',
    `Cannot encode with schema ${id}: it has the write rule '${String(name)}'${typeof type === 'string' ? ` (${type})` : ''}, and Millrace runs no rules. ` +
      'Use a serializer that runs it, or register a version in which the rule is disabled or removed',
  )
}
