/**
 * Resolves backslash escapes in `KAFKA_*` variables. Kafka's container images copy a variable into a properties file, where Java
 * resolves the escapes. Earlier Millrace releases took backslashes literally, so a value that can work as written keeps that
 * meaning, with a warning.
 */
import { Properties } from 'properties-file/parser'
import type { ConfigReport, GivenSetting } from './given-setting.ts'
import { baseKey } from './listener-settings.ts'
import { parseMappingRules } from './principal-mapping.ts'
import { hasOnlyPlainEscapes } from './setting-value.ts'

/**
 * The settings in whose values backslash escapes are never resolved. Earlier Millrace releases read these values literally, and
 * other nodes or stored data depend on that text.
 */
const LITERAL_KEY = /^(log\.dirs?|broker\.rack|cluster\.secret.*)$/
const PASSWORD_KEY = /(password|secret|secrets|bootstrap\.users|access\.key)$/
const PEM_KEY = /^ssl\.(keystore\.key|keystore\.certificate\.chain|truststore\.certificates)$/
const JAAS_STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/g
const RULE_PATTERN = /RULE\\?:((?:\\.|[^\\/])*)\//g
/**
 * Detects Java escaping in a mapping rule's pattern, such as `\\w` or `\\.com`. Taken literally, these would match a backslash,
 * which no certificate subject has there.
 */
const JAVA_IN_PATTERN = /(?<!\\)\\\\([wWdDsS]|\.\w)/
/**
 * Detects Java escaping in a principal: an escaped separator after the principal's type or an attribute's type, a Unicode escape,
 * or `\\,` within a value.
 */
const JAVA_IN_PRINCIPAL = /User\\:|(?<!\\)[:,+]\w+\\=|(?<!\\)\\u[\da-f]{4}|(?<!\\)\\\\,(?![\w.]+=)/i
/** Detects Java escaping in other values, such as paths and listeners. */
const JAVA_IN_TEXT = /(?<!\\)\\[:=]/

/** The value of a `KAFKA_*` variable. */
export function readContainerValue({ name, value, source }: GivenSetting, report: ConfigReport): string {
  const key = baseKey(name)
  const joined = value.replace(/\\\r?\n\s*/g, '').trim()
  // Remove quotes around a JAAS entry: a valid entry never starts with a quote.
  const literal = key === 'sasl.jaas.config' ? withoutQuotes(joined) : joined
  if (!literal.includes('\\') || LITERAL_KEY.test(key)) return literal
  const resolved = resolveEscapes(literal)
  if (resolved !== null && needsResolving(key, literal, resolved)) return resolved
  const own = `MILLRACE_${name.replace(/[._-]/g, (mark) => '_'.repeat('._-'.indexOf(mark) + 1)).toUpperCase()}`
  report.warnings.push(
    `Keeping the backslashes of ${source}, which Kafka's images would read as escapes. Set ${own} instead, to the exact value`,
  )
  return literal
}

/** Removes the quotes around a value, which `docker run --env-file` keeps. */
export function withoutQuotes(text: string): string {
  return /^(["'])([^]*)\1$/.exec(text.trim())?.[2] ?? text
}

/** Whether the value makes sense only with its Java escapes resolved. */
function needsResolving(key: string, literal: string, resolved: string): boolean {
  if (PEM_KEY.test(key)) return true
  if (key === 'sasl.jaas.config') return literal.replace(JAAS_STRING, '').includes('\\')
  if (key !== 'ssl.principal.mapping.rules') {
    const sign = key === 'super.users' ? JAVA_IN_PRINCIPAL : JAVA_IN_TEXT
    return !PASSWORD_KEY.test(key) && hasOnlyPlainEscapes(literal) && sign.test(literal)
  }
  if (parseMappingRules(withoutQuotes(resolved)) === undefined) return false
  if (parseMappingRules(withoutQuotes(literal)) === undefined) return true
  const patterns = Array.from(literal.matchAll(RULE_PATTERN), ([, pattern]) => pattern!)
  return hasOnlyPlainEscapes(literal) && patterns.some((pattern) => JAVA_IN_PATTERN.test(pattern))
}

/** Null if Java would reject the text. */
function resolveEscapes(text: string): string | null {
  try {
    const [node] = new Properties(`key=${text.replace(/\r?\n/g, '\\n')}`).nodes
    return node?.type === 'property' ? node.value.trim() : null
  } catch {
    return null
  }
}
