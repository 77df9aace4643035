/**
 * Writes one audit line for each item of an authorized administrative request. Fields are picked by name, so that config
 * values and credentials never reach the log.
 */
import type { LogFields } from '../../env/index.ts'
import type { ApiName, ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { AuditLog } from '../../security/audit.ts'
import { ANONYMOUS, principalText } from '../../security/principal.ts'
import type { Authorizer, Requester } from '../authorization/authorizer.ts'
import type { Served } from './rule.ts'

export type Change = LogFields & { readonly errorCode: number | undefined }
type ListChanges<K extends ApiName> = (request: RequestOf<K>, response: ResponseInputOf<K>) => Change[]

interface TopicResult {
  readonly name: string
  readonly partitions: readonly { readonly partitionIndex: number; readonly errorCode: number }[]
}

/** Why an API has no audit line: it changes nothing, it is an application's ordinary traffic, or its handler writes the lines. */
type Exemption = 'read-only' | 'application traffic' | 'audited by its handler'

export type Audit<K extends ApiName> = ListChanges<K> | Exemption

/** Anonymous changes on a broker without an authorizer are not logged. */
export function isAudited(
  { authorizer }: { readonly authorizer: Authorizer },
  { principal }: Requester,
): boolean {
  return authorizer.isEnabled || principal.name !== ANONYMOUS.name
}

/** Returns `served`, and logs its changes once it has completed. */
export function auditChanges<K extends ClientApiName>(
  audit: AuditLog,
  { name: api, audit: listChanges }: { readonly name: K; readonly audit: Audit<K> },
  request: RequestOf<K>,
  { principal, clientHost, clientId }: Requester,
  served: Served<K>,
): Served<K> {
  if (typeof listChanges === 'string' || ('validateOnly' in request && request.validateOnly)) return served
  const requester = { principal: principalText(principal), host: clientHost.slice(1), clientId, api }
  return Promise.resolve(served).then((response) => {
    for (const { errorCode = 0, ...fields } of response === null ? [] : listChanges(request, response))
      audit.write('change', { ...requester, ...fields, result: errorByCode(errorCode).name })
    return response
  })
}

export function partitionChanges(topics: readonly TopicResult[], fields: LogFields = {}): Change[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode }) => ({
      ...fields,
      topic: name,
      partition: partitionIndex,
      errorCode,
    })),
  )
}

/** Lists the created topics for the audit log. The Metadata API uses it too, because it can create topics. */
export function createdTopics(_request: unknown, { topics }: ResponseInputOf<'CreateTopics'>): Change[] {
  return topics.map(topicChange)
}

export function topicChange({
  name,
  errorCode,
}: {
  readonly name: string | null
  readonly errorCode: number
}): Change {
  return { topic: name, errorCode }
}
