/**
 * Builds the response that fails a whole request, from the schemas, so that no API can be left out. The error goes in the
 * response's own error field if its version has one, and otherwise in a result for each item of the request.
 */
import { apis, type ClientApiName, type RequestOf, type ResponseInputOf } from './apis.ts'
import { errorCode, type ErrorName } from './errors.ts'
import type { Field, Shape } from './schema/fields.ts'
import { hasVersion } from './schema/versions.ts'

export interface RequestFailure {
  readonly error: ErrorName
  readonly message: string
}

type Struct = Record<string, unknown>

/** An item of a request, or the request itself. */
interface Source {
  /** The item's schema, or null if the item is a string or a number. */
  readonly shape: Shape | null
  readonly value: unknown
}

/**
 * How many results of one response carry the error message. Later ones have only the code, because the message can be much larger
 * than the request item.
 */
const MESSAGES_MAX = 1000
const CODE_FIELDS = ['errorCode', 'partitionErrorCode']
/** The fields by which a client matches a result to an item, with the name that each has in the request if it differs. */
const KEY_FIELDS: ReadonlyMap<string, string | null> = new Map([
  ...['name', 'topic', 'topicName', 'topicId', 'index', 'partition', 'groupId', 'key', 'transactionalId'].map(
    (key) => [key, null] as const,
  ),
  ...['producerId', 'resourceType', 'resourceName', 'entity', 'partitionId'].map(
    (key) => [key, null] as const,
  ),
  ['partitionIndex', 'partition'],
  ['user', 'name'],
])
/**
 * The APIs whose error always goes into each item's result. Their top-level error field was added late, and many clients read
 * only the results.
 */
const ALWAYS_PER_ITEM: readonly ClientApiName[] = ['Fetch', 'Metadata']

/**
 * @param request - Null if it was too large to decode.
 * @returns Null if the response has no place for the error, or the request expects no response.
 */
export function errorResponse<K extends ClientApiName>(
  api: K,
  version: number,
  request: RequestOf<K> | null,
  { error, message }: RequestFailure,
): ResponseInputOf<K> | null {
  if (api === 'Produce' && (request as RequestOf<'Produce'> | null)?.acks === 0) return null
  const code = errorCode(error)
  let errorCount = 0
  const has = (field: Field | undefined): field is Field =>
    field !== undefined && hasVersion(field.versions, version)

  function resultOf(shape: Shape, source: Source, isRoot: boolean): Struct {
    const result = blank(shape)
    if (!isRoot) copyKeys(shape, source, result)
    const codeField = CODE_FIELDS.find((key) => has(shape[key]))
    if (codeField !== undefined) {
      result[codeField] = code
      if (errorCount++ < MESSAGES_MAX && has(shape['errorMessage'])) result['errorMessage'] = message
      if (!isRoot || !ALWAYS_PER_ITEM.includes(api)) return result
    }
    for (const [key, field] of Object.entries(shape)) {
      const itemShape = field.items?.shape ?? null
      if (itemShape !== null && has(field) && carriesError(itemShape))
        result[key] = itemsOf(source).map((item) => resultOf(itemShape, item, false))
    }
    return result
  }

  function itemsOf({ shape, value }: Source): Source[] {
    if (shape === null || value === null) return []
    return Object.entries(shape).flatMap(([key, field]) => {
      const { items } = field
      if (items === null || !has(field) || key === 'forgottenTopicsData') return []
      return (((value as Struct)[key] ?? []) as unknown[]).map((item) => ({
        shape: items.shape,
        value: item,
      }))
    })
  }

  function copyKeys(shape: Shape, source: Source, result: Struct): void {
    for (const key in shape) {
      const alias = KEY_FIELDS.get(key)
      if (alias === undefined || !has(shape[key])) continue
      if (source.shape === null) {
        result[key] = source.value
        return
      }
      const item = source.value as Struct
      result[key] = item[key] ?? (alias === null ? null : item[alias]) ?? result[key]
    }
  }

  const response = resultOf(
    apis[api].response.shape,
    { shape: apis[api].request.shape, value: request },
    true,
  )
  return errorCount === 0 ? null : (response as ResponseInputOf<K>)
}

function carriesError(shape: Shape): boolean {
  return Object.entries(shape).some(
    ([key, { items }]) => CODE_FIELDS.includes(key) || carriesError(items?.shape ?? {}),
  )
}

/** Builds a response struct with default values. Offsets, timestamps and producer IDs are set to -1. */
function blank(shape: Shape): Struct {
  const struct: Struct = {}
  for (const key in shape) {
    const field = shape[key]!
    if (field.omissible) struct[key] = field.fallback
    else if (field.shape !== null) struct[key] = blank(field.shape)
    else struct[key] = field.kind === 'int64' && field.versions.first === 0 ? -1 : field.fallback
  }
  return struct
}
