/**
 * Reads a Java properties file. Files with unescaped Windows paths are accepted too, so two kinds of backslash stay
 * literal: a trailing backslash of a free-text value that has no continuation line (`C:\data\`), and a malformed Unicode escape
 * (`C:\users`). setting-value.ts decides about the other escapes.
 */
import { Properties } from 'properties-file/parser'
import { describeTextFault, findTextFault, type TextFault } from '../../base/decode-text.ts'
import { parseJaasUsers, parseUserList } from '../../base/jaas.ts'
import { ConfigError, quote } from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSetting } from './given-setting.ts'

/**
 * A placeholder that replaces a literal backslash, so that the parser does not treat it as an escape. Files that contain this
 * character are rejected.
 */
const MASK = '\0'
const FREE_TEXT_LINE = /^(log\.dirs?|broker\.rack|cluster\.secret(\.accepted)?|websocket\.path)\s*=/
/** Keys whose secret values usually span several lines. */
const MULTILINE_SECRET = /(jaas\.config|\.key)$/

const SECRET = /(secrets?|secret\.accepted|password|bootstrap\.users)$/
const LIKE_A_KEY = /^[a-z]+(\.[\w-]+)+$/
/** Matches a word too long to be part of a key, which is therefore probably part of a secret. */
const LIKE_A_SECRET = /[^\s.]{24}/

export function readProperties(
  { path, text }: { readonly path: string; readonly text: string },
  isKnownKey: (name: string) => boolean,
  report: ConfigReport,
): GivenSetting[] {
  const refuse = (fault: TextFault, firstLine = 1): void => {
    const message = describeTextFault(path, { ...fault, line: firstLine + fault.line - 1 })
    report.add(new ConfigError('CONFIG_INVALID', '', message))
  }
  const nul = findTextFault(text, 'decodedValue')
  if (nul !== null) {
    refuse(nul)
    return []
  }
  const settings: GivenSetting[] = []
  for (const node of new Properties(maskLiteralBackslashes(text, isKnownKey)).nodes) {
    if (node.type !== 'property') continue
    const name = unmask(node.key)
    // A trailing comment is checked later, and only if it turns out to be part of the value.
    const written = unmask(node.rawLines.join('\n')).replace(/\s#.*$/, '')
    const fault =
      findTextFault(written, 'value') ??
      findTextFault(name + usersIn(name, unmask(node.escapedValue)), 'name')
    if (fault !== null) {
      refuse(fault, node.startingLineNumber)
      // Stop here. The next line may continue a secret on this one, and must not be quoted as an unknown key.
      return []
    }
    const source = `${path}:${node.startingLineNumber}`
    const previous = settings.at(-1)?.name ?? ''
    const isLone = node.separatorChar === undefined && node.escapedValue === ''
    const followsSecret =
      MULTILINE_SECRET.test(previous) || (SECRET.test(previous) && (isLone || !LIKE_A_KEY.test(name)))
    if (!isKnownKey(name) && (followsSecret || LIKE_A_SECRET.test(name))) {
      // The unknown line may continue a secret value from the previous line, so the error message must not quote it.
      const cause = `it is not a known setting. If it continues ${previous || 'a value'}, end the line before it with a backslash`
      report.add(new ConfigError('CONFIG_INVALID', previous, `Cannot read ${source}: ${cause}`))
      continue
    }
    // Reject a key without a value. Java reads it as an empty value, but that would silently disable settings such as log.cleanup.policy.
    if (name === '' || isLone) {
      const found = quote(unmask(node.rawLines[0]!))
      report.add(
        new ConfigError('CONFIG_INVALID', name, `Cannot read ${source}: expected key=value, found ${found}`),
      )
    } else settings.push({ name, source, value: unmask(node.escapedValue), javaValue: unmask(node.value) })
  }
  return settings
}

function maskLiteralBackslashes(text: string, isKnownKey: (name: string) => boolean): string {
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.trimStart())
  const masked = lines.map((line, index) => {
    const next = lines[index + 1] ?? ''
    const isContinued = !/^($|[#!])/.test(next) && !isKnownKey(next.split(/[\s=:]/, 1)[0]!)
    if (isContinued || !FREE_TEXT_LINE.test(line)) return line
    return line.replace(/\\\\|\\$/g, (match) => (match.length === 1 ? MASK : match))
  })
  return masked
    .join('\n')
    .replace(/\\\\|\\(?=u(?![\da-fA-F]{4}))/g, (match) => (match.length === 1 ? MASK : match))
}

function unmask(text: string): string {
  return text.replaceAll(MASK, '\\').trim()
}

/** Returns the part of a setting's value that names users. */
function usersIn(key: string, value: string): string {
  const uncommented = value.replace(/\s#.*$/, '')
  if (key === 'super.users') return uncommented
  const parse = key.endsWith('sasl.bootstrap.users')
    ? parseUserList
    : key.endsWith('sasl.jaas.config')
      ? parseJaasUsers
      : null
  return [...((parse?.(value) ?? parse?.(uncommented))?.keys() ?? [])].join()
}
