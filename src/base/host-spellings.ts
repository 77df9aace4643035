/** The textual forms of a client's address that an ACL can name. */

/** An address as given and, for IPv6, as Java prints it: ACLs written for Kafka spell `::1` as `0:0:0:0:0:0:0:1`. */
export function hostSpellings(address: string): readonly string[] {
  if (!address.includes('::')) return [address]
  const [head = [], tail = []] = address.split('::').map((part) => (part === '' ? [] : part.split(':')))
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0')
  return [address, [...head, ...zeros, ...tail].join(':')]
}
