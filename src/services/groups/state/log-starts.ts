/**
 * The log start offsets of the partitions in which groups have dormant offsets (offset-store.ts). A cleanup round uses what the
 * leaders reported after the round before it. A stale or missing report is too low, so it can only keep an offset longer.
 */
import type { TopicImage } from '../../../metadata/cluster-image.ts'
import type { GroupContext, Place } from './group-context.ts'

export class LogStarts {
  readonly #context: Pick<GroupContext, 'findLogStarts'>
  /** By topic ID and partition, so that nothing carries over to a recreated topic. */
  #known = new Map<string, number>()
  #wanted = new Map<string, Place>()

  constructor(context: Pick<GroupContext, 'findLogStarts'>) {
    this.#context = context
  }

  /** Whether the record at the offset is known to be deleted. */
  isDeleted({ id, name }: TopicImage, partition: number, offset: number): boolean {
    const key = `${id} ${partition}`
    this.#wanted.set(key, { topic: name, partition })
    return offset < (this.#known.get(key) ?? 0)
  }

  /** Asks for the partitions that `isDeleted` was called with. */
  async refresh(): Promise<void> {
    const wanted = this.#wanted
    this.#wanted = new Map()
    const keys = new Map(Array.from(wanted, ([key, { topic, partition }]) => [`${topic} ${partition}`, key]))
    const found = wanted.size === 0 ? [] : ((await this.#context.findLogStarts?.([...wanted.values()])) ?? [])
    this.#known = new Map(
      found.map(({ topic, partition, offset }) => [keys.get(`${topic} ${partition}`) ?? '', offset]),
    )
  }
}
