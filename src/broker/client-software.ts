/** The client library of each connection, as its ApiVersions request names it (KIP-511). Control plane. */
import type { ApiVersionsRequest } from '../protocol/messages/api-versions.ts'
import type { RequestContext } from './services.ts'

type Library = 'millrace' | 'java' | 'librdkafka'

const libraries = new WeakMap<RequestContext['channel'], Library>()

export function recordClientSoftware(
  { channel }: Pick<RequestContext, 'channel'>,
  { clientSoftwareName: name, clientSoftwareVersion: version }: ApiVersionsRequest,
): void {
  if (name === 'millrace') libraries.set(channel, 'millrace')
  else if (name === 'apache-kafka-java') libraries.set(channel, 'java')
  // A binding of librdkafka sends its own name, and often names librdkafka only in its version.
  else if (name.startsWith('confluent-kafka-') || name.includes('rdkafka') || version.includes('rdkafka'))
    libraries.set(channel, 'librdkafka')
}

/** Null for any other library, and for a forwarded request, which does not carry that information. */
export function findClientLibrary({
  channel,
  isForwarded,
}: Pick<RequestContext, 'channel' | 'isForwarded'>): Library | null {
  return isForwarded ? null : (libraries.get(channel) ?? null)
}

/** Whether the client identifies itself as the Millrace client. Always true for a forwarded request. */
export function isOwnClient(context: Pick<RequestContext, 'channel' | 'isForwarded'>): boolean {
  return context.isForwarded || findClientLibrary(context) === 'millrace'
}
