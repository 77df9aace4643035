/**
 * Presents the settings of a registry and its subjects as items to mirror. Config and mode are separate items, because they are
 * written separately.
 */
import type { SchemaExport, SchemaSettings } from '../../client/schemas/schema-types.ts'
import { applyEach, byId, type Change, type Items, type Refusals } from './follow.ts'
import { digestOf } from './mirror-ledger.ts'
import type { RegistryPair } from './schema-versions.ts'

interface Setting {
  /** Null for the settings of the whole registry. */
  readonly subject: string | null
  readonly part: 'config' | 'mode'
  readonly settings: SchemaSettings
}

/** The default settings. A registry with these values counts as unconfigured. */
const DEFAULTS = new Set(['{"compatibility":"BACKWARD"}', '{"mode":"READWRITE"}'])

export function settingItems({
  round,
  registry,
  contents,
  copy,
  unread,
  suffix,
}: RegistryPair): Items<Setting> {
  const { signal } = round
  const copies = round.target.schemas()
  const copied = new Set(copy.subjects.map(({ subject }) => subject))
  // Skip subjects that have no versions on the target, because the target would not list their settings. Contexts, whose names
  // end in a colon, are included.
  const isFollowed = (subject: string | null): boolean =>
    subject === null || (!unread.has(subject) && (copied.has(subject) || /^:\.[^:]*:$/.test(subject)))
  const list = ({ settings, subjects }: SchemaExport): Map<string, Setting> =>
    byId(
      [{ subject: null, settings }, ...subjects]
        .filter(({ subject }) => isFollowed(subject))
        .flatMap(partsOf),
      idOf,
    )
  const target = list(copy)
  const write = async ({ from, to }: Change<Setting>): Promise<void> => {
    const { subject, part } = (to ?? from)!
    const dropsSome = Object.keys(from?.settings ?? {}).some((name) => !(name in (to?.settings ?? {})))
    if (dropsSome) await copies.removeSettings(subject, part, { signal })
    if (to === null) return
    // Write the settings through an import, which may configure even a read-only subject.
    const own = {
      settings: subject === null ? to.settings : {},
      subjects: subject === null ? [] : [{ subject, settings: to.settings }],
    }
    await copies.import({ highestId: 0, versions: [], ...own }, { signal })
  }
  return {
    section: `schema-settings${suffix}`,
    source: list(contents),
    target,
    subjectOf,
    isOutsideSource: suffix !== '',
    isUpToTarget({ from, to }, switched) {
      const { subject } = (to ?? from)!
      return subject !== null && switched.decidesOnSubject(subject, to === null)
    },
    // No record depends on a setting, and operators make a retired registry read-only.
    isWatched: () => false,
    isPartial: unread.size > 0,
    isEmptyTrusted: contents.versions.length > 0,
    digestOf: ({ settings }) => digestOf(textOf(settings)),
    async confirmGone(ids) {
      const gone: string[] = []
      for (const id of ids) {
        const { subject } = target.get(id)!
        const settings = await registry.getSettings(subject, { signal })
        if (!partsOf({ subject, settings }).map(idOf).includes(id)) gone.push(id)
      }
      return gone
    },
    async apply(changes): Promise<Refusals> {
      // Set read-only modes last, because a read-only subject rejects the removal of its config.
      const rank = ({ from, to }: Change<Setting>): number =>
        (to ?? from)!.part === 'config' ? 1 : to?.settings.mode?.startsWith('READONLY') === true ? 2 : 0
      return applyEach(
        { subjectOf },
        changes.toSorted((a, b) => rank(a) - rank(b)),
        write,
        1,
      )
    },
  }
}

function partsOf({ subject, settings: { mode, ...config } }: Omit<Setting, 'part'>): Setting[] {
  const parts: Setting[] = [
    { subject, part: 'config', settings: config },
    // Do not copy the mode IMPORT, which is a temporary state during a migration.
    { subject, part: 'mode', settings: mode === 'IMPORT' ? {} : { mode } },
  ]
  return parts.filter(
    ({ settings }) => textOf(settings) !== '{}' && (subject !== null || !DEFAULTS.has(textOf(settings))),
  )
}

function textOf(settings: SchemaSettings): string {
  return JSON.stringify(settings, Object.keys(settings).sort())
}

function idOf({ subject, part }: Setting): string {
  return JSON.stringify([subject, part])
}

function subjectOf({ subject, part }: Setting): string {
  return `the ${part} of ${subject === null ? 'the schema registry' : `subject ${JSON.stringify(subject)}`}`
}
