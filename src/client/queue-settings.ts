/** The settings of a queue, and the group configs that store them. */
import { QUEUE_CONFIGS } from '../queue-model/queue-configs.ts'
import { arePriorities, PRIORITIES_RULE } from '../queue-model/queue-topics.ts'
import { checkOptions, flag, oneOf, show } from './check-options.ts'
import { ClientError } from './client-error.ts'
import { wholeNumber } from './client-options.ts'

/** The header that delays a record's first delivery in a queue with `delays`: ms since the Unix epoch, as decimal text. */
export const NOT_BEFORE_HEADER = 'millrace-not-before'

/** The settings of a queue. They apply to all of its workers, whichever client they use. */
export interface QueueSettings {
  /** Where the group starts in a partition that it has not read before: `beginning`, `end` (default) or `by_duration:PT1H`. */
  readonly from: 'beginning' | 'end' | `by_duration:${string}`
  /** Default 'read_uncommitted'. */
  readonly isolation: 'read_uncommitted' | 'read_committed'
  /** How long an acquisition lock lasts without renewal, in ms. Default 30,000. */
  readonly lockDurationMs: number
  /** Deliveries of a record before it is dead-lettered. Default 5. */
  readonly deliveryLimit: number
  /** Locked records per partition. Default 2,000. */
  readonly inFlightMax: number
  /** The delay before the first retry, in ms. It doubles with each delivery. Default 0. */
  readonly retryBackoffMs: number
  /** The longest delay before a retry, in ms. Default 300,000. */
  readonly retryBackoffMaxMs: number
  /** Each backoff is shortened by a random part of up to this percentage, so that jobs that failed together do not return together. Default 0. */
  readonly retryJitterPercent?: number
  /** Whether the broker honours `NOT_BEFORE_HEADER`. Default false. */
  readonly delays: boolean
  /** Whether the jobs of one key run one at a time, in order. Default false. */
  readonly orderByKey?: boolean
  /** The most jobs of one key that run at once, on all workers together, in any order. It excludes `orderByKey`. Default 0: no limit. */
  readonly keyConcurrency?: number
  /** Whether workers without `prefetch` acquire up to 128 jobs ahead while their handlers take only milliseconds. Default false. */
  readonly adaptivePrefetch?: boolean
  /** Whether no worker gets new jobs. Default false. */
  readonly paused?: boolean
  /** Deliveries in each `rateLimitIntervalMs`, over all workers and partitions, including retries. Default 0: no limit. */
  readonly rateLimit?: number
  /** The interval over which the deliveries of `rateLimit` are spread evenly, in ms. Default 1,000. */
  readonly rateLimitIntervalMs?: number
  /** Up to five names, most urgent first, one of which is `normal`. `createQueue` creates a topic for each of the others. Default `['normal']`. */
  readonly priorities?: readonly string[]
  /** Whether the progress and outcomes of jobs are stored in the topic `NAME-outcomes`, which `createQueue` creates. Default false. */
  readonly outcomes?: boolean
  /** An existing topic for rejected records and those at the delivery limit. Default '': they are dropped. */
  readonly deadLetterTopic: string
}

/** A change of a queue's settings. Null restores a setting's default. */
export type QueueSettingsChange = {
  readonly [Name in keyof QueueSettings]?: QueueSettings[Name] | null | undefined
}

type SettingType = 'number' | 'boolean' | 'string' | 'list'

const TYPES: Readonly<Record<keyof QueueSettings, SettingType>> = {
  from: 'string',
  isolation: 'string',
  lockDurationMs: 'number',
  deliveryLimit: 'number',
  inFlightMax: 'number',
  retryBackoffMs: 'number',
  retryBackoffMaxMs: 'number',
  retryJitterPercent: 'number',
  delays: 'boolean',
  orderByKey: 'boolean',
  keyConcurrency: 'number',
  adaptivePrefetch: 'boolean',
  paused: 'boolean',
  rateLimit: 'number',
  rateLimitIntervalMs: 'number',
  priorities: 'list',
  outcomes: 'boolean',
  deadLetterTopic: 'string',
}

export const SETTING_NAMES = Object.keys(TYPES) as (keyof QueueSettings)[]
const RESETS = { beginning: 'earliest', end: 'latest' } as const

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. The broker checks the ranges. */
export function groupConfigsOf(change: QueueSettingsChange): Record<string, string | null> {
  checkOptions(
    'the settings of a queue',
    change,
    Object.fromEntries(SETTING_NAMES.map((name) => [name, true])),
  )
  const configs: Record<string, string | null> = {}
  for (const name of SETTING_NAMES) {
    const value = change[name]
    if (value !== undefined) configs[QUEUE_CONFIGS[name]] = value === null ? null : configValue(name, value)
  }
  if (change.orderByKey === true && (change.keyConcurrency ?? 0) > 0)
    throw new ClientError(
      'CLIENT_BAD_ARGUMENT',
      'Cannot use keyConcurrency together with orderByKey: order already runs one job of a key at a time. Choose one of them',
    )
  return configs
}

export function typeOfSetting(name: keyof QueueSettings): SettingType {
  return TYPES[name]
}

/** Omits the settings that the broker does not have. */
export function settingsOf(
  configs: readonly { name: string; value: string | null }[],
): Partial<QueueSettings> {
  const entries = SETTING_NAMES.flatMap((name): [string, unknown][] => {
    const [key, type] = [QUEUE_CONFIGS[name], TYPES[name]]
    const text = configs.find((config) => config.name === key)?.value ?? null
    if (text === null) return []
    if (name === 'from')
      return [[name, Object.entries(RESETS).find(([, reset]) => reset === text)?.[0] ?? text]]
    if (type === 'list') return [[name, text.split(',').flatMap((item) => item.trim() || [])]]
    return [[name, type === 'number' ? Number(text) : type === 'boolean' ? text === 'true' : text]]
  })
  return Object.fromEntries(entries)
}

function configValue(name: keyof QueueSettings, value: QueueSettings[keyof QueueSettings]): string {
  const type = TYPES[name]
  if (type === 'number') return String(wholeNumber(name, value as number, 0))
  if (type === 'boolean') return String(flag(name, value as boolean))
  if (type === 'list') {
    if (Array.isArray(value) && arePriorities(value)) return value.join()
    const shown = Array.isArray(value) ? `[${value.map(show).join(', ')}]` : show(value)
    throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${name}: ${shown}, expected ${PRIORITIES_RULE}`)
  }
  if (typeof value !== 'string')
    throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use ${name}: ${show(value)}, expected a string`)
  if (name !== 'from' || value.startsWith('by_duration:')) return value
  return RESETS[oneOf(name, value as keyof typeof RESETS, ['beginning', 'end'])]
}
