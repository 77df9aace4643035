/** Builds the status that the active instance stores. Values that it has not learned yet come from the previous status. */
import {
  MIRROR_STATUS_PREFIX,
  parseMirrorStatus,
  serializeMirrorStatus,
  type MirrorFinding,
  type MirrorPartitionStatus,
  type MirrorStatus,
} from '../health/mirror-status.ts'
import { MirrorState } from '../protocol/messages/mirrors.ts'
import type { Copier } from './copier.ts'
import { finding, isError } from './findings.ts'
import { nameOf, partitionsOf, sinceMsOf, type Link, type Sides } from './side.ts'
import { ClientError } from '../client/client-error.ts'
import { CoordinationError } from '../client/keys/coordination-error.ts'
import { PositionCeilings } from './position-ceilings.ts'

type Header = Pick<
  MirrorStatus,
  'name' | 'instance' | 'isConsistent' | 'cutMs' | 'sourceClusterId' | 'updatedMs' | 'findings'
>

export async function readStatus({
  mirror,
  target,
  signal,
}: Omit<Sides, 'source'>): Promise<MirrorStatus | null> {
  const entry = await target.client.keys().get(MIRROR_STATUS_PREFIX + mirror, { signal })
  return entry && parseMirrorStatus(new TextDecoder().decode(entry.value))
}

/**
 * Removes switched topics from the stored status. Otherwise a mirror whose instances are gone would be reported as down, although
 * it has nothing left to copy.
 */
export async function dropFromStatus(
  sides: Omit<Sides, 'source'>,
  topics: ReadonlySet<string>,
): Promise<void> {
  try {
    await PositionCeilings.forget(sides.target.client, [...topics], sides.signal)
    const status = await readStatus(sides)
    if (status === null) return
    const partitions = status.partitions.filter(({ topic }) => !topics.has(topic))
    const rest =
      partitions.length > 0
        ? { ...status, partitions }
        : {
            ...status,
            partitions,
            findings: status.findings.filter(({ code }) => code === 'not-selected'),
            omitted: { partitions: 0, findings: 0 },
          }
    await sides.target.client
      .keys()
      .put(MIRROR_STATUS_PREFIX + sides.mirror, serializeMirrorStatus(rest), { signal: sides.signal })
  } catch (error) {
    // Ignore cluster errors: the topics are already writable, which matters more than the status.
    if (!(error instanceof ClientError || error instanceof CoordinationError)) throw error
  }
}

export function buildStatus(
  previous: MirrorStatus | null,
  copier: Copier,
  links: readonly Link[],
  header: Header,
): MirrorStatus {
  const known = new Map(previous?.partitions.map((each) => [nameOf(each), each]))
  const elapsedMs = Math.max(0, header.updatedMs - (previous?.updatedMs ?? header.updatedMs))
  const findings = distinct([
    ...header.findings,
    ...copier.findings,
    ...copier.cursors.flatMap((cursor) => cursor.notes(header.updatedMs)),
    ...links.flatMap(findGaps),
  ])
  const counts = new Map(copier.cursors.map(({ topic, link }) => [topic, link.partitionCount]))
  const isSourceDown = findings.some((each) => isError(each) && each.subject === 'the source')
  const blocked = new Set(findings.filter(isError).map(({ subject }) => subject))
  const byName = new Map(links.map((link) => [link.name, link]))
  const unknownLagMs = (topic: string, partition: number): number =>
    Math.max(0, header.updatedMs - sinceMsOf(byName.get(topic)!, partition))
  const partitions = links
    .filter(({ state }) => state !== MirrorState.SWITCHED)
    .flatMap(({ name, partitions: stored }) => partitionsOf(name, counts.get(name) ?? stored.length))
    .map(({ topic, partition }): MirrorPartitionStatus => {
      const cursor = copier.find(topic, partition)
      const before = known.get(nameOf({ topic, partition }))

      const sourceEndOffset = cursor?.sourceEndOffset ?? before?.sourceEndOffset ?? null
      const copiedEndOffset = cursor?.copiedEndOffset ?? before?.copiedEndOffset ?? null
      return {
        topic,
        partition,
        sourceEndOffset,
        copiedEndOffset,
        lagRecords:
          sourceEndOffset === null || copiedEndOffset === null
            ? null
            : Math.max(0, sourceEndOffset - copiedEndOffset),
        lagMs:
          cursor?.lag.lagMs(header.updatedMs) ??
          (before === undefined ? unknownLagMs(topic, partition) : before.lagMs + elapsedMs),
        isStuck: cursor === undefined ? isSourceDown || blocked.has(topic) : copier.isStuck(cursor),
      }
    })
  return {
    format: 1,
    ...header,
    omitted: { partitions: 0, findings: 0 },
    sourceClusterId: header.sourceClusterId ?? previous?.sourceClusterId ?? null,
    sourceSeenMs:
      copier.sourceSeenMs === null ? (previous?.sourceSeenMs ?? null) : Math.floor(copier.sourceSeenMs),
    copiedRecords: copier.copiedRecords,
    copiedBytes: copier.copiedBytes,
    partitions: partitions.sort(
      (a, b) => Number(b.isStuck) - Number(a.isStuck) || (b.lagRecords ?? 0) - (a.lagRecords ?? 0),
    ),
    // An unreachable source is one finding, not one for each partition.
    findings: findings
      .filter(
        ({ code, subject }) => !isSourceDown || code !== 'source-unreachable' || subject === 'the source',
      )
      .sort((a, b) => Number(isError(b)) - Number(isError(a))),
  }
}

export function findGaps({ name, state, partitions }: Link): MirrorFinding[] {
  if (state === MirrorState.SWITCHED) return []
  return partitions.flatMap(({ expiredCount, expiredEndOffset, mayLackTombstones }, partition) => {
    const subject = nameOf({ topic: name, partition })
    const message = `The source deleted ${expiredCount} ${expiredCount === 1 ? 'offset' : 'offsets'} of ${subject} below ${expiredEndOffset} before they were copied`
    const stale = `The copy of ${subject} was behind for longer than delete.retention.ms, so it may keep keys that the source has deleted`
    return [
      ...(expiredCount > 0 ? [finding('expired', subject, message)] : []),
      ...(mayLackTombstones ? [finding('tombstones-missed', subject, stale)] : []),
    ]
  })
}

function distinct(findings: readonly MirrorFinding[]): MirrorFinding[] {
  const keyOf = ({ code, subject, message }: MirrorFinding): string =>
    subject === 'the source' ? code : `${code} ${subject} ${message}`
  return [...new Map(findings.map((each) => [keyOf(each), each])).values()]
}
