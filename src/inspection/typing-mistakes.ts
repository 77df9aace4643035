/**
 * Finds the ACLs and names that look right and match nothing. Commands and the console refuse to create them. Deleting, copying and
 * the Kafka API accept them, because they may exist already.
 */
import { hostSpellings } from '../base/host-spellings.ts'

interface TypedAcl {
  readonly principal: string
  readonly resourceType?: string | undefined
  readonly resourceName: string
  readonly patternType?: string | undefined
  readonly host?: string | undefined
}

/** @returns The cause and what to do, or null. */
export function findAclMistake({
  principal,
  resourceType,
  resourceName,
  patternType,
  host = '*',
}: TypedAcl): string | null {
  const user = /^User:(.+)$/s.exec(principal)?.[1]
  if (user === undefined || /^user\s*:/i.test(user))
    return `the principal '${principal}' matches nobody. Write it as User:alice`
  const isGlob = (name: string): boolean => /^\*.|.\*$/s.test(name)
  if (isGlob(user)) return "'*' is a wildcard only on its own. Name each user"
  // A certificate's subject has commas too.
  if (/^[^=\s]+,[^=\s]+$/.test(user)) return `'${user}' would be one user. Give each user on its own`
  if (isGlob(resourceName) || (resourceName === '*' && patternType === 'PREFIXED'))
    return "'*' is a wildcard only on its own. For a prefix, omit the '*' and make the pattern prefixed"
  if (host !== '*' && !isAddress(host))
    return `the host '${host}' matches no client. Give '*', or one IP address as the broker logs it`
  // Keys and subjects are topics with a prefix, such as `@keys/`.
  const name = resourceName.replace(/^@\w+\//, '')
  if (resourceType === 'TOPIC' && name === resourceName && name !== '*' && /[^\w.-]/.test(name))
    return (
      findNameMistake(name) ??
      `no topic can be named '${name}'. Give each topic on its own, in letters, digits, '.', '_' and '-'`
    )
  return findNameMistake(user) ?? findNameMistake(name)
}

export function findNameMistake(name: string): string | null {
  return /^[\s\p{Cf}]|[\s\p{Cf}]$/u.test(name)
    ? `the name '${name}' begins or ends with a space or an invisible character. Remove it`
    : null
}

function isAddress(host: string): boolean {
  const url = `http://${host.includes(':') ? `[${host}]` : host}`
  const address = URL.canParse(url) ? new URL(url).hostname.replace(/^\[|\]$/g, '') : ''
  return /^[\d.]+$|:/.test(address) && hostSpellings(address).includes(host)
}
