/**
 * A planned switch. It completes the copy itself, so it needs no running instance.
 *
 *   seal the copies ─► catch up ─► make a Millrace source read-only ─► copy the rest ─► positions and state ─► open the copies
 *
 * Invariant (docs/development/faults.md MR6): a source that was made read-only is opened again only after its copies are back in the
 * state FOLLOWING, so the two are never writable together.
 */
import { MirrorState } from '../protocol/messages/mirrors.ts'
import { atSource, finding, findingsOf, MirrorError, throwIfAny } from './findings.ts'
import { findHiddenTopics } from './hidden-topics.ts'
import { exclusively } from './locks.ts'
import { reopen } from './read-only.ts'
import { selectLinks, withQueues } from './select-links.ts'
import type { Sides } from './side.ts'
import { withSchedules } from './state-copier.ts'
import { survey } from './survey.ts'
import type { TopicFilter } from './topic-filter.ts'
import { linkTopics } from './topic-links.ts'
import { isCopy } from '../metadata/mirrored-topics.ts'
import { Switch, type SwitchOptions, type SwitchReport } from './switch-steps.ts'

/** @throws {MirrorError | ClientError} If the switch fails. It is then undone, as far as both clusters respond. */
export function switchOver(sides: Sides, options: SwitchOptions): Promise<SwitchReport> {
  return exclusively(sides, async (held) => {
    const hidden = await findHiddenTopics(held)
    const linked = await linkTopics(held, { filter: null, isDryRun: options.isDryRun, hidden })
    const filter = await atSource(withQueues(options.filter, held.source, held.signal))
    const own = [...linked.links.values()].filter(
      ({ mirror, state }) => mirror === sides.mirror && state !== MirrorState.READ_ONLY,
    )
    const names = new Set(
      selectLinks(own, filter, `the topics of mirror ${sides.mirror}`)
        .filter(isCopy)
        .map(({ name }) => name),
    )
    const stateCopiers = await withSchedules(held, options.stateCopiers)
    const run = new Switch(held, { ...options, filter, stateCopiers }, linked, names)
    const report = await run.check()
    if (options.isDryRun) return report
    throwIfAny(report.findings)
    try {
      return await run.complete(report)
    } catch (error) {
      // Undo with a new signal, so that this also runs after Ctrl-C. Each request still has a timeout.
      await undoSwitch({ ...sides, signal: new AbortController().signal }, names).catch((cause: unknown) => {
        const message = `Cannot undo the switch: ${findingsOf(cause, 'the target')[0]!.message}`
        const remedy = 'Repeat the switch, or undo it with "millrace mirror switch --cancel"'
        throw new MirrorError([
          ...findingsOf(error, 'the switch'),
          { ...finding('unfinished', 'the switch', message), remedy },
        ])
      })
      throw error
    }
  })
}

/** Undoes a switch that has not opened its topics. @returns The topics that it changed at either side. */
export function cancelSwitch(sides: Sides, given: TopicFilter): Promise<string[]> {
  return exclusively(sides, async (held) => {
    const filter = await atSource(withQueues(given, held.source, held.signal))
    const own = [...(await held.target.listLinks(held.signal)).values()].filter(
      (link) => link.mirror === sides.mirror && isCopy(link),
    )
    return undoSwitch(
      held,
      new Set(
        selectLinks(own, filter, `the unswitched topics of mirror ${sides.mirror}`).map(({ name }) => name),
      ),
    )
  })
}

/**
 * Undoes a switch in two steps. First, the target's copies that were sealed for the switch go back to the FOLLOWING state. Then
 * the source topic of each FOLLOWING copy is made writable again.
 */
export async function undoSwitch(sides: Sides, names: ReadonlySet<string>): Promise<string[]> {
  const { source, target, signal } = sides
  const links = [...(await target.listLinks(signal)).values()].filter(({ name }) => names.has(name))
  // This also raises the version of each topic's mirror state, so the controller rejects any delayed request that would make the
  // copies writable.
  const sealed = links.filter(({ state }) => state === MirrorState.SEALED)
  await target.enter(MirrorState.FOLLOWING, sealed, signal)
  const seen = await survey(sides)
  const fenced = [...seen.sourceLinks.values()].filter(({ name, state, clusterIds, topicId }) => {
    const copy = seen.links.get(name)
    const isFollowed = copy?.state === MirrorState.FOLLOWING && copy.sourceTopicId === topicId
    return names.has(name) && state === MirrorState.READ_ONLY && clusterIds[0] === seen.targetId && isFollowed
  })
  await atSource(reopen(source, fenced, signal))
  return [...new Set([...sealed, ...fenced].map(({ name }) => name))]
}
