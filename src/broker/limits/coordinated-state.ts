/** Measures the state that the shards of a coordinator hold. */
import type { ChargedStateKind } from './state-accounts.ts'

interface MeasuredShard {
  readonly isCrowded: boolean
  sizeOf(id: string): number
  ids(): Iterable<string>
}

export function coordinatedBy(coordination: {
  findShard(id: string): MeasuredShard | string
  shards(): Iterable<MeasuredShard>
}): ChargedStateKind<string> {
  const shardOf = (id: string): MeasuredShard | null => {
    const shard = coordination.findShard(id)
    return typeof shard === 'string' ? null : shard
  }
  return {
    sizeOf: (id) => shardOf(id)?.sizeOf(id) ?? 0,
    isCrowded: (id) => shardOf(id)?.isCrowded ?? false,
    *keys() {
      for (const shard of coordination.shards()) yield* shard.ids()
    },
  }
}
