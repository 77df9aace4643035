/**
 * Gathers the metrics that need I/O, once for each scrape: the high watermarks that other brokers hold for the groups
 * coordinated here, and the free disk space. Nothing runs between scrapes. Control plane.
 *
 * Invariants:
 * - A sample takes at most `SAMPLE_TIMEOUT_MS`. A value that has not arrived by then is omitted, never replaced by an old one.
 * - Concurrent scrapes share one sample, and a hung disk holds at most one thread.
 */
import { within } from '../../base/wait.ts'
import type { Clock, Logger } from '../../env/index.ts'
import type { DiskSpace } from '../../log/space/disk-reserve.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'

/**
 * The time limit for one sample. It is well below Prometheus' default scrape timeout of 10 s, so that one stalled broker does not
 * fail the whole scrape.
 */
export const SAMPLE_TIMEOUT_MS = 2000

export interface ScrapeSample {
  /** High watermarks from other brokers, by topic and partition. */
  readonly endOffsets: ReadonlyMap<string, ReadonlyMap<number, number>>
  readonly disk: DiskSpace | null
}

export interface ScrapeSamplerOptions {
  readonly nodeId: number
  readonly image: () => ClusterImage
  readonly laggedPartitions: () => Iterable<Place>
  /** Queries the leaders for high watermarks. The result omits partitions whose leader reports none within `SAMPLE_TIMEOUT_MS`. */
  readonly findHighWatermarks: (places: readonly Place[]) => Promise<(Place & { readonly offset: number })[]>
  readonly diskSpace: () => Promise<DiskSpace>
  /** Lets the services gather their own metrics. */
  readonly sampleServices?: () => Promise<unknown>
}

interface Place {
  readonly topic: string
  readonly partition: number
}

export class ScrapeSampler {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #options: ScrapeSamplerOptions
  #sampling: Promise<ScrapeSample> | null = null
  #readingDisk: Promise<DiskSpace | null> | null = null

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, options: ScrapeSamplerOptions) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#options = options
  }

  sample(): Promise<ScrapeSample> {
    this.#sampling ??= this.#sample().finally(() => (this.#sampling = null))
    return this.#sampling
  }

  async #sample(): Promise<ScrapeSample> {
    const [disk, endOffsets] = await Promise.all([
      this.#readDisk(),
      this.#findEndOffsets(),
      this.#options.sampleServices?.(),
    ])
    return { endOffsets, disk }
  }

  async #findEndOffsets(): Promise<ScrapeSample['endOffsets']> {
    const { nodeId, laggedPartitions, findHighWatermarks } = this.#options
    const image = this.#options.image()
    const places = [...laggedPartitions()].filter(({ topic, partition }) => {
      const leaderId = image.topicsByName.get(topic)?.partitions[partition]?.leader ?? null
      return leaderId !== null && leaderId !== nodeId
    })
    const endOffsets = new Map<string, Map<number, number>>()
    for (const { topic, partition, offset } of await findHighWatermarks(places))
      endOffsets.set(topic, (endOffsets.get(topic) ?? new Map<number, number>()).set(partition, offset))
    if (places.some(({ topic, partition }) => endOffsets.get(topic)?.has(partition) !== true))
      this.#logger.debug('Cannot get high watermarks from a leader; omitting the lag of its partitions', {
        event: 'http.end_offsets_failed',
      })
    return endOffsets
  }

  async #readDisk(): Promise<DiskSpace | null> {
    const reading = (this.#readingDisk ??= this.#options
      .diskSpace()
      .catch((error: unknown) => {
        this.#logger.debug('Cannot get the free disk space; omitting it from the metrics', {
          event: 'http.disk_space_failed',
          error: error as Error,
        })
        return null
      })
      .finally(() => (this.#readingDisk = null)))
    return (await within(this.#clock, SAMPLE_TIMEOUT_MS, reading)) ?? null
  }
}
