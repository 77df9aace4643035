/** What this broker keeps in memory about the queues that it coordinates, beside their stored state. Control plane. */
import type { NodeParts } from '../../../broker/service.ts'
import type { Clock } from '../../../env/index.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { GroupParts, GroupServices } from '../../groups/parts.ts'
import type { ShareGroup } from '../../groups/state/share/share-group.ts'
import type { StoredState } from '../../groups/state/share/stored-state.ts'
import { RateSchedule, type PermitRequest } from '../delivery/rate-schedule.ts'
import { LeaderLinks } from './leader-links.ts'
import { LogStarts } from './log-starts.ts'
import { QueueActivity } from './queue-activity.ts'

export type CoordinatorServices = GroupServices & { readonly queueCoordinator: QueueCoordinator }

export class QueueCoordinator {
  readonly links: LeaderLinks
  readonly logStarts: LogStarts
  readonly configOf: (groupId: string) => ShareConfig
  readonly #clock: Clock
  /** The rate limit schedules. An entry is garbage-collected with its group or shard. */
  readonly #schedules = new WeakMap<ShareGroup, RateSchedule>()
  readonly #activities = new WeakMap<StoredState, QueueActivity>()

  constructor(
    clock: Clock,
    {
      calls,
      image,
      groups,
      onDefect,
    }: Pick<NodeParts & GroupParts, 'calls' | 'image' | 'groups' | 'onDefect'>,
    configOf: (groupId: string) => ShareConfig,
  ) {
    this.#clock = clock
    this.configOf = configOf
    this.links = new LeaderLinks(calls, image)
    this.logStarts = new LogStarts({ clock, onDefect, links: this.links, places: () => groups.sharePlaces() })
  }

  activityOf(state: StoredState): QueueActivity {
    let activity = this.#activities.get(state)
    if (activity === undefined)
      this.#activities.set(state, (activity = new QueueActivity(this.#clock.wallTimeMs())))
    return activity
  }

  /** Grants rate limit permits to a partition leader. */
  takePermits(groupId: string, group: ShareGroup, request: PermitRequest): { count: number; waitMs: number } {
    const schedule = this.#schedules.get(group) ?? new RateSchedule()
    this.#schedules.set(group, schedule)
    return schedule.take(request, this.configOf(groupId), this.#clock.monotonicMs())
  }

  close(): void {
    this.logStarts.close()
  }
}
