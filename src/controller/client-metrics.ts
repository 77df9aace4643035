/** Decides whether a client metrics subscription (KIP-714) may be stored. */
import {
  CLIENT_METRICS_RESOURCE,
  configsOf,
  resourceOfKey,
  type ClusterImage,
  type ConfigResource,
} from '../metadata/cluster-image.ts'
import type { ConfigEntries } from '../metadata/config-table.ts'
import { Rejection } from './operation.ts'

const NAME_LENGTH_MAX = 255
/** The limit on subscriptions, which bounds the metadata. It is compared with the count before a request, so one request can exceed it. */
const SUBSCRIPTIONS_MAX = 256

const counts = new WeakMap<ClusterImage, number>()

/** @throws {Rejection} `INVALID_REQUEST`, or `POLICY_VIOLATION` if there are too many. */
export function checkSubscription(image: ClusterImage, resource: ConfigResource, after: ConfigEntries): void {
  const failure = 'Cannot alter client metrics'
  if (resource.name === '' || resource.name.length > NAME_LENGTH_MAX)
    throw new Rejection(
      'INVALID_REQUEST',
      `${failure}: the name must have 1 to ${NAME_LENGTH_MAX} characters`,
    )
  if (after.size === 0 || configsOf(image, resource).size > 0) return
  if (countSubscriptions(image) >= SUBSCRIPTIONS_MAX)
    throw new Rejection(
      'POLICY_VIOLATION',
      `${failure}: the limit is ${SUBSCRIPTIONS_MAX} subscriptions. Delete unused ones`,
    )
}

/** Counts the subscriptions. The result is cached for each image, because one request can name thousands of resources. */
function countSubscriptions(image: ClusterImage): number {
  const count =
    counts.get(image) ??
    [...image.configs.keys()].filter((key) => resourceOfKey(key).type === CLIENT_METRICS_RESOURCE).length
  counts.set(image, count)
  return count
}
