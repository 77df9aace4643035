/** A broker loads a new keystore or truststore before the controller stores the config, because only it has the files. */
import { outcomeOf } from '../../../controller/operation.ts'
import { ALL_BROKERS, BROKER_RESOURCE } from '../../../metadata/cluster-image.ts'
import { DELETE_OPERATION } from '../../../metadata/config-codes.ts'
import { isKeystoreKey } from '../../../metadata/config-keystores.ts'
import { quote } from '../../../metadata/config-table.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { storedKeystores } from '../../config/dynamic-keystores.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'

type Resource = RequestOf<'AlterConfigs' | 'IncrementalAlterConfigs'>['resources'][number]
type Response = ResponseInputOf<'AlterConfigs'> | null
type Alter<R> = (
  services: BrokerServices,
  request: R,
  context: RequestContext,
) => Response | Promise<Response>

/** Deletions alone are not checked, so that a config can be removed while its broker is down. */
export function setsKeystore({ resourceType, resourceName, configs }: Resource): boolean {
  if (resourceType !== BROKER_RESOURCE || resourceName === ALL_BROKERS) return false
  return configs.some((config) => isKeystoreKey(config.name) && !isDeletion(config))
}

export function withKeystoreCheck<R extends { readonly resources: readonly Resource[] }>(
  alter: Alter<R>,
): Alter<R> {
  const checked: Alter<R> = async (services, request, context) => {
    const changes = request.resources.filter(setsKeystore)
    // If there are several, the controller rejects them all.
    const own = changes.find(({ resourceName }) => resourceName === String(services.config.nodeId))
    const problem = own === undefined ? null : await findProblem(services, own)
    const rejected = new Set(
      changes.filter(({ resourceName }) => problem !== null || resourceName !== own?.resourceName),
    )
    const resources = request.resources.filter((resource) => !rejected.has(resource))
    const response = resources.length === 0 ? null : await alter(services, { ...request, resources }, context)
    const failures = [...rejected].map(({ resourceType, resourceName }) => {
      const cause =
        (resourceName === own?.resourceName ? problem : null) ??
        'only that broker can check them. Send the request to it'
      const message = `Cannot change the stores of broker ${quote(resourceName)}: ${cause}`
      return { resourceType, resourceName, ...outcomeOf('INVALID_CONFIG', message) }
    })
    return { responses: [...failures, ...(response?.responses ?? [])] }
  }
  return (services, request, context) =>
    (request.resources.some(setsKeystore) ? checked : alter)(services, request, context)
}

async function findProblem(
  { certificates, config, image }: BrokerServices,
  { configs }: Resource,
): Promise<string | null> {
  const isIncremental = configs.some((each) => 'configOperation' in each)
  const after = isIncremental ? storedKeystores(image(), config.nodeId) : new Map<string, string>()
  const changes = configs.filter(({ name }) => isKeystoreKey(name))
  for (const change of changes) {
    if (isDeletion(change)) after.delete(change.name)
    else after.set(change.name, change.value ?? '')
  }
  const keys = changes.map(({ name }) => name)
  return (await certificates?.findProblem(after, keys)) ?? null
}

function isDeletion(config: Resource['configs'][number]): boolean {
  return 'configOperation' in config && config.configOperation === DELETE_OPERATION
}
