/** The authenticated identity of a client. */
import type { OperationName } from './acl.ts'

/** Immutable: authorization decisions are cached per object. Re-authentication creates a new one. */
export interface Principal {
  /** The user name, without `User:`. */
  readonly name: string
  /** An upper limit on what the client may do. It applies to super users too, and without an authorizer. */
  readonly scope?: PrincipalScope
}

/** The limits of a token. A name that ends with `*` is a prefix. A scope never includes the cluster resource. */
export interface PrincipalScope {
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  readonly transactionalIds?: readonly string[]
  /** They apply to every listed resource. As in ACLs, READ, WRITE, DELETE and ALTER imply DESCRIBE. */
  readonly operations: readonly OperationName[]
}

/** The principal of a client that has not authenticated. */
export const ANONYMOUS: Principal = { name: 'ANONYMOUS' }

/** The principal as ACLs and `super.users` name it. */
export function principalText({ name }: Principal): string {
  return `User:${name}`
}
