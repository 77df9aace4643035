/** Deduplication of records by ID. See docs/development/jobs-design.md. */
import { singleFamily } from '../../base/metric-family.ts'
import type { ServicePorts } from '../../broker/service-ports.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import { Deduplication } from './deduplication.ts'

/** IDs may take an eighth of the heap, and this much at most: 8.4 million IDs. */
const BYTES_MAX = 256 * 1024 * 1024
const HEAP_FRACTION = 1 / 8

export const deduplicationService: ServiceDefinition<
  Pick<ServicePorts, 'deduplication'>,
  Pick<ServicePorts, 'retention' | 'remote'>,
  never
> = {
  apis: {},
  calls: [],
  topic: null,
  http: null,
  recovery: 'issues no numbers',
  create({ logger, monitor, random }, { partitions, image, onDefect, retention, remote }) {
    const bytesMax = Math.floor(Math.min(BYTES_MAX, (monitor?.heapLimitBytes ?? Infinity) * HEAP_FRACTION))
    const { clock } = retention
    const deduplication = new Deduplication({
      partitions,
      image,
      onDefect,
      clock,
      logger,
      remote: remote.port,
      bytesMax,
      random,
      isTakenOver: ({ topicId, index, leaderId }) =>
        image().topicsById.get(topicId)?.partitions[index]?.replicas[0] !== leaderId,
    })
    retention.holds.add({
      appliesTo: (config) => config.deduplicationWindowMs > 0,
      find: async (partition) => [{ offset: await deduplication.firstNeededOffset(partition), note: null }],
    })
    return {
      parts: { deduplication },
      coordinator: null,
      stateKinds: [],
      metrics: () => [
        singleFamily(
          'millrace_duplicate_records_total',
          'counter',
          'Records refused because their ID was in the deduplication window.',
          deduplication.duplicateCount,
        ),
        singleFamily(
          'millrace_deduplication_bytes',
          'gauge',
          'Estimated memory of the IDs in deduplication windows.',
          deduplication.bytes,
        ),
        singleFamily(
          'millrace_deduplication_max_bytes',
          'gauge',
          'The limit of that memory. One topic may use half, and the rest in a failover.',
          bytesMax,
        ),
      ],
      close: () => deduplication.close(),
    }
  },
}
