/** Reads the topics of both clusters, and their mirror states. */
import { MirrorState, type MirroredTopic } from '../protocol/messages/mirrors.ts'
import { atSource, finding, MirrorError } from './findings.ts'
import { MODE_FIELDS, type LinkMode } from './link-mode.ts'
import type { Link, Sides, Topic } from './side.ts'
import { readSwitchedTopics } from './switched-topics.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { isMillrace, readFounding } from '../transfer/cluster-queries.ts'

const CLUSTER_IDS_MAX = 8

/** The topics and mirror states of both clusters at one moment. */
export interface Survey {
  readonly mirror: string
  readonly sourceId: string
  readonly targetId: string
  readonly isSourceMillrace: boolean
  readonly sourceTopics: ReadonlyMap<string, Topic>
  readonly targetTopics: ReadonlyMap<string, Topic>
  /** Empty unless the source is Millrace. */
  readonly sourceLinks: ReadonlyMap<string, Link>
  readonly links: ReadonlyMap<string, Link>
  /** The source's IDs of the topics that this mirror has switched, including those that were deleted since. */
  readonly switchedTopics: ReadonlyMap<string, string>
}

/** @throws {MirrorError} If the source fails, or is the target. */
export async function survey({ mirror, source, target, signal }: Sides): Promise<Survey> {
  const isSourceMillrace = await atSource(isMillrace(source.client, 'Cannot mirror the source', { signal }))
  const { sourceId, targetId } = await identify({ mirror, source, target, signal })
  if (sourceId === targetId)
    throw new MirrorError([
      {
        ...finding('loop', 'the source', `Cannot mirror cluster ${sourceId}: it is the target itself`),
        remedy: 'Correct --source or -b',
      },
    ])
  const sourceLinks = isSourceMillrace ? await atSource(source.listLinks(signal)) : new Map<string, Link>()
  const sourceTopics = await atSource(source.listTopics(signal))
  const [targetTopics, links] = [await target.listTopics(signal), await target.listLinks(signal)]
  return {
    mirror,
    sourceId,
    targetId,
    isSourceMillrace,
    sourceTopics,
    targetTopics,
    sourceLinks,
    links,
    switchedTopics: await readSwitchedTopics({ mirror, target, signal }),
  }
}

/**
 * The IDs of both clusters. If they are equal, as for two Helm installs with the same name, each is extended with a dot and the
 * random ID that its quorum generated at bootstrap.
 */
export async function identify({
  source,
  target,
  signal,
}: Sides): Promise<Pick<Survey, 'sourceId' | 'targetId'>> {
  const sourceId = await atSource(source.readClusterId(signal))
  const targetId = await target.readClusterId(signal)
  if (sourceId !== targetId) return { sourceId, targetId }
  const theirs = await atSource(readFounding(source.client, signal))
  const ours = await readFounding(target.client, signal)
  if (theirs === null || ours === null || theirs === ours) return { sourceId, targetId }
  return { sourceId: `${sourceId}.${theirs}`, targetId: `${targetId}.${ours}` }
}

/** The initial mirror state of a topic that follows the source's topic of the same name. */
export function newLink(seen: Survey, name: string, topicId: string, mode: LinkMode): MirroredTopic {
  const upstream = seen.sourceLinks.get(name)
  return {
    topicId,
    state: MirrorState.FOLLOWING,
    version: -1,
    generation: -1,
    enteredMs: 0,

    mirror: seen.mirror,
    term: upstream?.term ?? 0,
    ...MODE_FIELDS[mode],
    partitions: [],
    clusterIds: [
      seen.sourceId,
      ...(upstream !== undefined && isCopy(upstream) ? upstream.clusterIds : []),
    ].slice(0, CLUSTER_IDS_MAX),
    sourceTopicId: seen.sourceTopics.get(name)!.topicId,
    successorTopicId: ZERO_UUID,
    keepsAllRecords: false,
  }
}
