/** The state that a mirror copies besides topics and positions, and the flags that select it. */
import { SchemaRegistryError } from '../../client/schemas/schema-registry-error.ts'
import type { SchemaRegistryOptions } from '../../client/schemas/schema-types.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'
import { codeOf } from '../transfer-error.ts'
import { acls } from './acls.ts'
import { compare, follow } from './follow.ts'
import type { Section } from './follow.ts'
import { groupConfigs } from './group-configs.ts'
import { keySection } from './keys.ts'
import { quotas } from './quotas.ts'
import type { KindCopier, OpeningRound, Round } from './round.ts'
import { schemaSection } from './schemas.ts'
import { users } from './users.ts'

export interface StateOptions {
  readonly skip: readonly string[]
  /** Null: the registry of a Millrace source, and none beside another. */
  readonly registry: SchemaRegistryOptions | null
}

/** What `--skip` accepts. */
export const STATE_NAMES: readonly string[] = sectionsOf(null).map(({ name }) => name)

/** New copiers compare everything in their first round; later rounds may skip what shows no sign of change. */
export function stateCopiers({ skip, registry }: StateOptions): KindCopier[] {
  return sectionsOf(registry)
    .filter(({ name }) => !skip.includes(name))
    .map(toCopier)
}

function sectionsOf(registry: SchemaRegistryOptions | null): Section[] {
  return [schemaSection(registry), groupConfigs, acls, quotas, users, keySection()]
}

function toCopier(section: Section): KindCopier {
  const inherited = new Set<string>()
  const explain = (error: unknown): MirrorFinding[] => {
    const isDenied =
      codeOf(error).endsWith('_AUTHORIZATION_FAILED') ||
      (error instanceof SchemaRegistryError && [401, 403].includes(error.status))
    if (!isDenied) throw error
    const remedy = `Grant the mirror's user ${section.permissions}. Or pass --skip ${section.name}`
    return [
      {
        code: 'state-denied',
        severity: 'error',
        subject: section.name,
        message: (error as Error).message,
        remedy,
      },
    ]
  }
  return {
    name: section.name,
    copy: (round: Round) =>
      section.run(round, (items) => follow(round, items, inherited), true).catch(explain),
    async compare(round: Round) {
      const once = (): Promise<MirrorFinding[]> =>
        section.run(round, (items) => compare(round, items), false).catch(explain)
      const findings = await once()
      // The active instance may have replaced a value between the reads of the target and of the ledger.
      return findings.some(({ code }) => code === 'state-conflict') ? once() : findings
    },
    beforeOpening: async (round: OpeningRound) => section.beforeOpening?.(round),
  }
}
