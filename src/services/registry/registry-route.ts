/** The form of a route of the registry. */
import type { RunJob } from './state/candidate.ts'
import type { SchemaShard } from './state/schema-shard.ts'
import type { Route } from '../../broker/route-table.ts'
import type { RegistryInput } from './registry-input.ts'
import type { SubjectAccess } from './subject-access.ts'

export interface RouteContext {
  readonly input: RegistryInput
  readonly access: SubjectAccess
  readonly shard: SchemaShard
  readonly run: RunJob
  /** The client's name, if per-user limits apply to it. */
  readonly owner: string | undefined
}

/** Authorizes a request. It runs on the broker that receives the request, and again on the registry's leader. @throws {RegistryError} */
export type Authorize = (access: SubjectAccess, input: RegistryInput) => void

/** Resolves to the response: a string is sent as it is, and anything else as JSON. */
export type Handle = (context: RouteContext) => Promise<unknown>

export interface RegistryRoute extends Route<Authorize, Handle> {
  /** A write is audited, and creates the registry's topic. */
  readonly kind: 'read' | 'write'
}
