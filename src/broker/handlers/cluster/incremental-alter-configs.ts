/** IncrementalAlterConfigs (API key 44): this broker alters its own loggers; the controller alters all other resources. */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { alterLoggers, BROKER_LOGGER_RESOURCE, findLogLevels } from '../../config/broker-loggers.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import type { ApiDeclaration } from '../api-declaration.ts'
import { askControllerToGrow } from '../controller-requests.ts'
import { toConfiguredBroker } from '../routes.ts'
import { configChanges, configRules } from './config-rules.ts'
import { BY_REQUEST } from '../api-limits.ts'
import { needsKeystoreOwner, withKeystoreCheck } from './keystore-changes.ts'

const alterOnController = withKeystoreCheck(askControllerToGrow('IncrementalAlterConfigs'))

export const incrementalAlterConfigsApi: ApiDeclaration<'IncrementalAlterConfigs'> = {
  authorize: configRules.IncrementalAlterConfigs,
  handle: handleIncrementalAlterConfigs,
  pipelining: 'none',
  limits: BY_REQUEST,
  retryError: 'REQUEST_TIMED_OUT',
  isReadOnly: false,
  audit: configChanges,
  forwarding: {
    route: (ports, { resources }) =>
      toConfiguredBroker(
        ports,
        resources.filter((each) => isLogger(each) || needsKeystoreOwner(ports.image(), each)),
      ),
    errorResponse: ({ resources }) => ({
      responses: resources.map(({ resourceType, resourceName }) => ({
        errorCode: errorCode('REQUEST_TIMED_OUT'),
        errorMessage: 'Cannot alter configs: the broker that owns them did not respond',
        resourceType,
        resourceName,
      })),
    }),
    maxWaitMs: () => 0,
    isLongPoll: false,
    fanOut: null,
  },
}

function isLogger({ resourceType }: { readonly resourceType: number }): boolean {
  return resourceType === BROKER_LOGGER_RESOURCE
}

export async function handleIncrementalAlterConfigs(
  services: BrokerServices,
  request: RequestOf<'IncrementalAlterConfigs'>,
  context: RequestContext,
): Promise<ResponseInputOf<'IncrementalAlterConfigs'> | null> {
  const loggers = request.resources.filter(isLogger)
  if (loggers.length === 0) return alterOnController(services, request, context)
  const local = loggers.map(({ resourceType, resourceName, configs }) => {
    const levels = findLogLevels(services.logger, services.config.nodeId, resourceName)
    const failure = 'error' in levels ? levels : alterLoggers(levels, configs, request.validateOnly)
    const errorMessage = failure?.message ?? null
    return { resourceType, resourceName, errorCode: errorCode(failure?.error ?? 'NONE'), errorMessage }
  })
  const resources = request.resources.filter((resource) => !isLogger(resource))
  // Skip the controller if the request alters only loggers, so that log levels can be changed while there is no controller.
  if (resources.length === 0) return { responses: local }
  const remote = await alterOnController(services, { ...request, resources }, context)
  return { responses: [...local, ...(remote?.responses ?? [])] }
}
