/** Health findings about the mirrors that copy into a cluster. */
import { millraceCommand, nameOrPlaceholder } from '../base/shell-command.ts'
import { humanCount } from '../base/human-count.ts'
import type { Finding } from './finding.ts'
import { isStale, MIRROR_STATUS_PREFIX, type MirrorStatus } from './mirror-status.ts'

export interface MirrorFacts {
  readonly statuses: readonly MirrorStatus[]
  /** When the statuses were read. */
  readonly nowMs: number
}

export function findMirrorProblems({ statuses, nowMs }: MirrorFacts): Finding[] {
  return statuses.flatMap((status): Finding[] => {
    const name = nameOrPlaceholder(status.name)
    const errors = status.findings.filter(({ severity }) => severity === 'error')
    const stuck = status.partitions.filter(({ isStuck }) => isStuck)
    if (isStale(status, nowMs) && status.updatedMs > 0) {
      // Do not report a mirror that has stopped updating its status if it has no partitions left, because all its topics have
      // been switched over to this cluster.
      if (status.partitions.length === 0 && errors.length === 0) return []
      return [
        {
          status: 'degraded',
          name: 'mirror-inactive',
          message: `Mirror ${status.name} has no active instance: its last status is ${humanCount(Math.round((nowMs - status.updatedMs) / 1000))} s old`,
          advice: `Start \`${millraceCommand('mirror run', name)}\`. If it has ended for good, run \`${millraceCommand('kv delete', MIRROR_STATUS_PREFIX + name)}\``,
          partitions: [],
        },
      ]
    }
    if (errors.length === 0 && stuck.length === 0) return []
    const more = errors.length > 1 ? ` (and ${humanCount(errors.length - 1)} more)` : ''
    return [
      {
        status: 'degraded',
        name: 'mirror-errors',
        message: `Mirror ${status.name} does not copy everything: ${errors[0]?.message ?? 'some partitions are stuck'}${more}`,
        advice: `Run \`${millraceCommand('mirror status', name)}\`, which names each cause and its remedy`,
        partitions: stuck.map(({ topic, partition }) => `${topic}-${partition}`),
      },
    ]
  })
}
