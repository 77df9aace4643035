/** Settings for one listener: `listener.name.<listener>.[<mechanism>.]<key>` overrides `<key>`, as in Kafka. */
import { resolveConfigs } from '../../metadata/config-resolution.ts'
import type { ConfigEntries, ConfigOf, ConfigShape } from '../../metadata/config-table.ts'

const OVERRIDE = /^listener\.name\..+\.(ssl\..+|sasl\..+|connections\.max\.reauth\.ms)$/

export interface ListenerEntries {
  readonly given: ConfigEntries
  /** The `listener.name.…` settings, by full key in lower case. */
  readonly listenerOverrides: ConfigEntries
}

/** The key that `name` overrides for a listener; otherwise `name` itself. */
export function baseKey(name: string): string {
  return OVERRIDE.exec(name)?.[1] ?? name
}

export function overrideKey(listenerName: string, key: string): string {
  return `listener.name.${listenerName}.${key}`.toLowerCase()
}

export function listenerSettings<S extends ConfigShape>(
  { given, listenerOverrides }: ListenerEntries,
  listenerName: string,
  shape: S,
  mechanism?: string,
): ConfigOf<S> {
  const entries = new Map(given)
  for (const { name } of Object.values(shape)) {
    for (const key of mechanism === undefined ? [name] : [name, `${mechanism}.${name}`]) {
      const value = listenerOverrides.get(overrideKey(listenerName, key))
      if (value !== undefined) entries.set(name, value)
    }
  }
  return resolveConfigs(shape, [{ source: 'static broker', entries }])
}
