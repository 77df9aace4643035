/** Confluent's REST API, route by route. The routes below /millrace are ours. */
import { deleteSubject, deleteVersion } from './state/deletion.ts'
import { RouteTable } from '../../broker/route-table.ts'
import { SCHEMA_TYPES } from '../../schemas/core/schema-types.ts'
import { contextOf, inContext } from '../../schemas/core/subject-contexts.ts'
import type { OperationName } from '../../security/acl.ts'
import type { Authorize, Handle, RegistryRoute } from './registry-route.ts'
import * as schemas from './schema-handlers.ts'
import * as settings from './setting-handlers.ts'

/** Requires the operation on the route's subject, or on the cluster if the route has no subject. */
const needs =
  (operation: OperationName): Authorize =>
  (access, input) =>
    access.require(operation, input.scope)

/** Allows any client. For routes whose handler filters by permission, or whose response is the same for all clients. */
const anyClient: Authorize = () => undefined

const withReferences =
  (operation: OperationName): Authorize =>
  (access, input) => {
    access.require(operation, input.subject)
    for (const { subject } of input.schema.references)
      access.require('DESCRIBE', inContext(subject, contextOf(input.subject)))
  }

/** Authorizes a registration. IDs are global, so choosing an ID or importing also needs ALTER on the cluster. */
const mayRegister: Authorize = (access, input) => {
  withReferences('WRITE')(access, input)
  if (input.number('id') !== null || input.flag('import')) access.require('ALTER', null)
}

const route =
  (method: RegistryRoute['method'], kind: RegistryRoute['kind']) =>
  (path: string, authorize: Authorize, handle: Handle): RegistryRoute => ({
    method,
    kind,
    path,
    authorize,
    handle,
  })
const [get, ask] = [route('GET', 'read'), route('POST', 'read')]
const [post, put, remove] = [route('POST', 'write'), route('PUT', 'write'), route('DELETE', 'write')]

const READ = needs('DESCRIBE')
/** Authorizes a config or mode change. An import also needs ALTER on the cluster, because it bypasses a read-only mode. */
const CONFIGURE: Authorize = (access, input) => {
  access.require('ALTER_CONFIGS', input.scope)
  if (input.flag('import')) access.require('ALTER', null)
}

export const REGISTRY_ROUTES = new RouteTable([
  get('/schemas/ids/:id', anyClient, schemas.schemaById),
  get('/schemas/ids/:id/schema', anyClient, schemas.asText(schemas.schemaById)),
  get('/schemas/ids/:id/subjects', anyClient, schemas.subjectsOfSchema),
  get('/schemas/ids/:id/versions', anyClient, schemas.versionsOfSchema),
  get('/schemas/types', anyClient, () => Promise.resolve(SCHEMA_TYPES)),
  get('/schemas', anyClient, schemas.listSchemas),
  get('/contexts', anyClient, schemas.listContexts),

  get('/subjects', anyClient, schemas.listSubjects),
  ask('/subjects/:subject', withReferences('DESCRIBE'), schemas.lookUp),
  remove('/subjects/:subject', needs('DELETE'), ({ shard, owner, input }) =>
    shard.change(owner, (state) => deleteSubject(state, input.subject, input.flag('permanent'))),
  ),
  get('/subjects/:subject/metadata', READ, schemas.versionWithMetadata),
  get('/subjects/:subject/versions', READ, schemas.listVersions),
  post('/subjects/:subject/versions', mayRegister, schemas.registerSchema),
  get('/subjects/:subject/versions/:version', READ, schemas.versionOfSubject),
  get('/subjects/:subject/versions/:version/schema', READ, schemas.asText(schemas.versionOfSubject)),
  get('/subjects/:subject/versions/:version/referencedby', READ, schemas.referencedBy),
  remove('/subjects/:subject/versions/:version', needs('DELETE'), ({ shard, owner, input }) =>
    shard.change(owner, (state) =>
      deleteVersion(state, input.subject, input.version, input.flag('permanent')),
    ),
  ),

  ask('/compatibility/subjects/:subject/versions', withReferences('DESCRIBE'), schemas.checkCompatibility),
  ask(
    '/compatibility/subjects/:subject/versions/:version',
    withReferences('DESCRIBE'),
    schemas.checkCompatibility,
  ),

  ...['', '/:subject'].flatMap((scope) => [
    get(`/config${scope}`, scope === '' ? anyClient : READ, settings.getConfig),
    put(`/config${scope}`, CONFIGURE, settings.putConfig),
    remove(`/config${scope}`, CONFIGURE, settings.deleteConfig),
    get(`/mode${scope}`, scope === '' ? anyClient : READ, settings.getMode),
    put(`/mode${scope}`, CONFIGURE, settings.putMode),
    remove(`/mode${scope}`, CONFIGURE, settings.deleteMode),
  ]),

  get('/millrace/subjects/:subject/ids', READ, schemas.listIds),
  get('/millrace/highest-id', anyClient, settings.getHighestId),
  put('/millrace/highest-id', (access) => access.require('ALTER', null), settings.raiseHighestId),
])

/**
 * Whether the registry serves this path. That includes /associations, which serializers probe and for which they expect the
 * registry's own 404.
 */
export function isRegistryPath(path: string): boolean {
  return /^\/(schemas|subjects|compatibility|config|mode|contexts|associations|millrace\/(subjects|highest-id))(\/|$)/.test(
    path,
  )
}
