/** M12: a finalized feature level never decreases, and every registered broker supports it. */
import type { ClusterImage } from '../../../src/metadata/cluster-image.ts'
import { fail } from './violation.ts'

/** Checks a committed image against the previous one. @throws Violation */
export function checkFeatureLevels(before: ClusterImage | null, image: ClusterImage): void {
  for (const [name, level] of before?.features ?? [])
    if ((image.features.get(name) ?? 0) < level) fail('M12', `${name} fell below level ${level}`)
  for (const [name, level] of image.features)
    for (const { id, features } of image.brokers.values())
      if (!features.some((each) => each.name === name && each.min <= level && level <= each.max))
        fail('M12', `${name} is finalized at level ${level}, which broker ${id} does not support`)
}
