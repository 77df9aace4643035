/**
 * `ssl.principal.mapping.rules`, which turns the subject of a client certificate into a user name:
 *
 *   rules := rule *( ',' rule )
 *   rule  := 'DEFAULT' | 'RULE:' pattern '/' replacement '/' [ 'L' | 'U' ]
 *
 * The first rule whose pattern matches the whole subject applies. `DEFAULT` keeps the subject.
 */

/** @returns The user name, or null if the rule does not match. */
export type MappingRule = (subject: string) => string | null

const RULE = /\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/gy
/** Java syntax that JavaScript would accept with another meaning. */
const JAVA_ONLY = /\\[AEGHPQRVXZaehpz]|&&/

/** @returns Undefined if the text is invalid. */
export function parseMappingRules(text: string): readonly MappingRule[] | undefined {
  const matches = [...text.matchAll(RULE)]
  if (text === '' || matches.map(([rule]) => rule).join('') !== text) return undefined
  const rules = matches.map(([, pattern, replacement = '', letterCase = '']) =>
    pattern === undefined ? (subject: string) => subject : compile(pattern, replacement, letterCase),
  )
  return rules.every((rule) => rule !== undefined) ? rules : undefined
}

/** @returns Null if no rule yields a name. */
export function mapSubject(rules: readonly MappingRule[], subject: string): string | null {
  for (const rule of rules) {
    const name = rule(subject)
    if (name !== null) return name === '' ? null : name
  }
  return null
}

function compile(pattern: string, replacement: string, letterCase: string): MappingRule | undefined {
  if (JAVA_ONLY.test(pattern.replaceAll('\\\\', ''))) return undefined
  const source = pattern.replace(/^\(\?i\)/, '')
  let whole: RegExp
  try {
    whole = new RegExp(`^(?:${source})$`, source === pattern ? '' : 'i')
  } catch {
    return undefined
  }
  const template = replacement
    .replace(/\$0/g, '$$&')
    .replace(/\$\{(\w+)\}/g, '$$<$1>')
    .replace(/\\(.)/g, (_, character: string) => (character === '$' ? '$$' : character))
  return (subject) => {
    if (!whole.test(subject)) return null
    const name = subject.replace(whole, template)
    return letterCase === 'L' ? name.toLowerCase() : letterCase === 'U' ? name.toUpperCase() : name
  }
}
