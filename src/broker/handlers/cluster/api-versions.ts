/**
 * ApiVersions (API key 18): lists the APIs and versions that this broker supports. Almost every client sends it first, and uses
 * the response to choose the versions of its other requests.
 *
 * - Version 3 and later name the client's software; an invalid name is rejected (KIP-511).
 * - A feature whose lowest level is 0 is left out below version 4: older Java clients fail on it.
 */
import type { ApiVersionsRequest, ApiVersionsResponseInput } from '../../../protocol/messages/api-versions.ts'
import { FEATURES, FIXED_LEVELS } from '../../../metadata/features.ts'
import { clientApiList } from '../../../protocol/apis.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { recordClientSoftware } from '../../client-software.ts'
import type { BrokerServices, RequestContext } from '../../services.ts'
import { anyBroker, READ_ONLY } from '../api-declaration.ts'
import { unrestricted } from '../rule.ts'
import { FIXED } from '../api-limits.ts'
import { CONTROLLER_LISTENER_APIS, isOnControllerListener } from '../../network/controller-listener.ts'

const SOFTWARE_SINCE_VERSION = 3
const LEVEL_ZERO_SINCE_VERSION = 4
const SOFTWARE = /^[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?$/

const ADVERTISED = clientApiList.map(({ key, advertised }) => ({
  apiKey: key,
  minVersion: advertised.first,
  maxVersion: advertised.last,
}))

const ADVERTISED_BY_CONTROLLER = ADVERTISED.filter((_, index) =>
  CONTROLLER_LISTENER_APIS.has(clientApiList[index]!.name),
)

const SUPPORTED = Array.from(FEATURES, ([name, { min, max }]) => ({ name, minVersion: min, maxVersion: max }))

export const apiVersionsApi = anyBroker<'ApiVersions'>(unrestricted, handleApiVersions, {
  limits: FIXED,
  // No quota applies: the request precedes authentication, so all clients would share one quota.
  quota: 'none',
  retryError: 'REQUEST_TIMED_OUT',
  ...READ_ONLY,
})

export function handleApiVersions(
  services: BrokerServices,
  request: ApiVersionsRequest,
  context: RequestContext,
): ApiVersionsResponseInput {
  const isNamed = [request.clientSoftwareName, request.clientSoftwareVersion].every((text) =>
    SOFTWARE.test(text),
  )
  if (context.apiVersion >= SOFTWARE_SINCE_VERSION && !isNamed) {
    return {
      errorCode: errorCode('INVALID_REQUEST'),
      apiKeys: [],
      supportedFeatures: [],
      finalizedFeatures: [],
    }
  }
  recordClientSoftware(context, request)
  const image = services.image()
  const supported = [
    ...SUPPORTED,
    ...Array.from(FIXED_LEVELS, ([name, level]) => ({ name, minVersion: level, maxVersion: level })),
  ]
  return {
    errorCode: 0,
    apiKeys: isOnControllerListener(services.config, context.listenerName)
      ? ADVERTISED_BY_CONTROLLER
      : ADVERTISED,
    supportedFeatures: supported.filter(
      ({ minVersion }) => minVersion > 0 || context.apiVersion >= LEVEL_ZERO_SINCE_VERSION,
    ),
    finalizedFeatures: Array.from([...image.features, ...FIXED_LEVELS], ([name, level]) => ({
      name,
      minVersionLevel: level,
      maxVersionLevel: level,
    })),
    finalizedFeaturesEpoch: image.endOffset,
  }
}
