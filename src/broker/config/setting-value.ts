/**
 * Finds the intended value in what a user wrote: escapes, quotes, trailing comments, units and `~`.
 *
 * A value that is valid as written keeps that meaning. The exceptions are unambiguous Java escapes and the data
 * directory, where every text is valid; broker-config.ts protects data that is stored under the literal name.
 */
import { findDuration, findSize } from '../../base/units.ts'
import { isValidConfig, quote, type ConfigDefinition } from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSetting } from './given-setting.ts'

/**
 * Matches the escapes that Java's `Properties.store` writes for printable text. `\t` and `\n` are left out, because `C:\temp\new`
 * is a path.
 */
const UNAMBIGUOUS_ESCAPE = /\\([\\:=#! ]|u[\da-fA-F]{4})/g
const QUOTED = /^(?:"([^"]*)"|'([^']*)'|“([^”]*)”)(?:\s*#.*)?$/

/** Returns the first interpretation of a value that is valid for the setting, or else the value as written. */
export function intendedValue(
  setting: GivenSetting,
  definition: ConfigDefinition<unknown>,
  report: ConfigReport,
): string {
  const { name, source, value } = setting
  // Resolve Java's escapes in secrets and mapping rules. A cluster secret stays literal, because it must match on nodes that read
  // it literally or from another source.
  const isJavaText = definition.isSensitive || definition.name === 'ssl.principal.mapping.rules'
  const resolved = isJavaText ? (setting.javaValue ?? value) : unescaped(setting)
  const literal = name.startsWith('cluster.secret') ? value : resolved
  if (isValidConfig(definition, literal)) {
    if (undecorated(literal, setting) !== literal)
      report.warnings.push(
        `The value of ${name} includes its quotes or trailing comment. Remove them if that is not intended (from ${source})`,
      )
    return literal
  }
  const intended = withoutUnit(name, undecorated(setting.javaValue ?? value, setting))
  return isValidConfig(definition, intended) ? intended : value
}

/** A value without escapes, quotes or a trailing comment. */
export function plainValue(setting: GivenSetting): string {
  return undecorated(unescaped(setting), setting)
}

export function intendedDirectory(
  setting: GivenSetting,
  home: string | undefined,
  report: ConfigReport,
): string {
  const { name, source } = setting
  const literal = unescaped(setting)
  const path = plainValue(setting)
  if (path !== literal && !QUOTED.test(literal))
    report.warnings.push(
      `Reading ${name} as ${quote(path)} followed by a comment. Quote the path if # is part of it (from ${source})`,
    )
  if (home !== undefined && home !== '' && /^~($|[/\\])/.test(path)) return home + path.slice(1)
  if (/^~|^\$\w|\$\{|^%\w+%/.test(path))
    report.warnings.push(
      `Cannot expand the ~ or variable in ${name}: using ${quote(path)} literally. Write the full path (from ${source})`,
    )
  return path
}

function unescaped({ value, javaValue = value }: GivenSetting): string {
  return hasOnlyPlainEscapes(value) ? javaValue : value
}

export function hasOnlyPlainEscapes(text: string): boolean {
  return !text.replace(UNAMBIGUOUS_ESCAPE, '').includes('\\')
}

function undecorated(text: string, { value, javaValue }: GivenSetting): string {
  const quoted = QUOTED.exec(text)
  if (quoted !== null) return quoted[1] ?? quoted[2] ?? quoted[3]!
  const hasComment = javaValue !== undefined && /\s#/.test(value)
  return hasComment ? text.replace(/\s#.*$/, '').trimEnd() : text
}

function withoutUnit(name: string, text: string): string {
  if (!/[a-z]$/i.test(text)) return text
  const find = name.endsWith('.ms') ? findDuration : name.endsWith('.bytes') ? findSize : null
  return String(find?.(text) ?? text)
}
