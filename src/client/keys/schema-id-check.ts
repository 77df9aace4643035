/** Keeps a write of keys from storing one cluster's schema IDs in another, as the `SchemaIdGuard` does for records. */
import { schemaIdAt } from '../../records/schema-id.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SchemaIdGuard, type FindStaleId } from '../producer/schema-id-guard.ts'

/** @param write - Must call `check` just before each attempt is sent. */
export function withSchemaIdCheck<T>(
  cluster: Cluster,
  attempted: string,
  values: readonly (Uint8Array | null | undefined)[],
  write: (check?: () => void) => Promise<T>,
): Promise<T> {
  const withIds = values.filter((value) => value && schemaIdAt(value, 0, value.length) !== 0)
  if (withIds.length === 0) return write()
  const guard = SchemaIdGuard.of(cluster)
  let isStale = false
  const onChecked = (findStaleId: FindStaleId | null): void => {
    isStale ||= findStaleId !== null && withIds.some((value) => findStaleId(null, value) !== null)
  }
  guard.watchers.add(onChecked)
  return write(() => {
    if (isStale) {
      const message = `${attempted}: the client has moved to another cluster, where the value's schema ID does not name its schema. Write it again`
      throw new ClientError('CLIENT_BAD_FORMAT', message)
    }
    if (!guard.mayProduce())
      throw new ClientError('CLIENT_TIMED_OUT', 'the schema registry has not responded', { retriable: true })
  }).finally(() => guard.watchers.delete(onChecked))
}
