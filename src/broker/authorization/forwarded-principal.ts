/** Converts a principal to and from the fields of a Forward request. */
import type { RequestInputOf, RequestOf } from '../../protocol/apis.ts'
import { nameOfCode, Operation } from '../../security/acl.ts'
import type { Principal } from '../../security/principal.ts'

export function principalFields({
  name,
  scope,
}: Principal): Pick<RequestInputOf<'Forward'>, 'user' | 'scope'> {
  if (scope === undefined) return { user: name, scope: null }
  const { topics, groups, transactionalIds = [] } = scope
  const operations = scope.operations.map((operation) => Operation[operation])
  return { user: name, scope: { topics, groups, transactionalIds, operations } }
}

export function principalOf({ user, scope }: Pick<RequestOf<'Forward'>, 'user' | 'scope'>): Principal {
  if (scope === null) return { name: user }
  const operations = scope.operations.flatMap((code) => nameOfCode(Operation, code) ?? [])
  return { name: user, scope: { ...scope, operations } }
}
