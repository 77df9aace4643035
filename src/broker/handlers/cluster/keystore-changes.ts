/**
 * Validates changes to a broker's keystore or truststore config. That broker loads the new store before the controller records
 * the config, because only the broker has the files.
 */
import { outcomeOf } from '../../../controller/operation.ts'
import { ALL_BROKERS, BROKER_RESOURCE, type ClusterImage } from '../../../metadata/cluster-image.ts'
import { DELETE_OPERATION } from '../../../metadata/config-codes.ts'
import { isKeystoreKey } from '../../../metadata/config-keystores.ts'
import { quote, type ConfigEntries } from '../../../metadata/config-table.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { storedKeystores } from '../../config/dynamic-keystores.ts'
import type { Certificates } from '../../network/certificates.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'

type Resource = RequestOf<'AlterConfigs' | 'IncrementalAlterConfigs'>['resources'][number]
type Change = Resource['configs'][number]
interface Request {
  readonly resources: readonly Resource[]
  readonly validateOnly: boolean
}
type Response = ResponseInputOf<'AlterConfigs'> | null
type Alter<R> = (
  services: BrokerServices,
  request: R,
  context: RequestContext,
) => Response | Promise<Response>

/** The maximum number of queued keystore changes. Each may wait 30 s for a controller, so this also limits how long the last one waits. */
const WAITING_CHANGES_MAX = 8

/** Whether the request must be handled by the broker whose keystore it changes. While that broker is down, any broker accepts deletions. */
export function needsKeystoreOwner(image: ClusterImage, resource: Resource): boolean {
  const isLive = image.brokers.get(Number(resource.resourceName))?.isFenced === false
  return isLive ? keystoreChanges(resource).length > 0 : setsKeystore(resource)
}

export function withKeystoreCheck<R extends Request>(alter: Alter<R>): Alter<R> {
  return (services, request, context) => {
    const { certificates, config, image } = services
    const changes = request.resources.filter((resource) => keystoreChanges(resource).length > 0)
    if (changes.length === 0) return alter(services, request, context)
    const isOwn = ({ resourceName }: Resource): boolean => resourceName === String(config.nodeId)
    const finish = async (problem: string | null): Promise<Response> => {
      const rejected = new Set(
        changes.filter((each) => (isOwn(each) ? problem !== null : setsKeystore(each))),
      )
      const resources = request.resources.filter((resource) => !rejected.has(resource))
      const response =
        resources.length === 0 ? null : await alter(services, { ...request, resources }, context)
      const failures = [...rejected].map((resource) => {
        const { resourceType, resourceName } = resource
        const cause =
          (isOwn(resource) ? problem : null) ?? 'only that broker can check them. Send the request to it'
        const message = `Cannot change the stores of broker ${quote(resourceName)}: ${cause}`
        return { resourceType, resourceName, ...outcomeOf('INVALID_CONFIG', message) }
      })
      return { responses: [...failures, ...(response?.responses ?? [])] }
    }
    // Check only the first resource for this broker. If the request has several, the controller rejects them all.
    const own = changes.find(isOwn)
    if (own === undefined || certificates === undefined) return finish(null)
    if (certificates.changes.waitingCount >= WAITING_CHANGES_MAX)
      return finish(`${WAITING_CHANGES_MAX} other changes are waiting. Retry later`)
    return certificates.changes.run(async () => {
      const problem = await findProblem(certificates, storedKeystores(image(), config.nodeId), own)
      const response = await finish(problem)
      // Reload the keystore even if its location is unchanged. As in Kafka, setting the same location again loads a replaced file.
      if (problem === null && !request.validateOnly) await certificates.reload(image())
      return response
    })
  }
}

async function findProblem(
  certificates: Certificates,
  before: ConfigEntries,
  resource: Resource,
): Promise<string | null> {
  const changes = keystoreChanges(resource)
  const isIncremental = changes.some((each) => 'configOperation' in each)
  const after = new Map(isIncremental ? before : [])
  for (const change of changes) {
    if (isDeletion(change)) after.delete(change.name)
    else after.set(change.name, change.value ?? '')
  }
  const keys = changes.map(({ name }) => name)
  // If the current dynamic keystore configs are already unusable, allow any of them to be deleted, so that they can be removed in
  // any order.
  if (!setsKeystore(resource) && (await certificates.findProblem(before, keys)) !== null) return null
  return certificates.findProblem(after, keys)
}

function keystoreChanges({ resourceType, resourceName, configs }: Resource): Change[] {
  if (resourceType !== BROKER_RESOURCE || resourceName === ALL_BROKERS) return []
  return configs.filter(({ name }) => isKeystoreKey(name))
}

function setsKeystore(resource: Resource): boolean {
  return !keystoreChanges(resource).every(isDeletion)
}

function isDeletion(change: Change): boolean {
  return 'configOperation' in change && change.configOperation === DELETE_OPERATION
}
