/** The status that a running mirror reports. The mirror stores it in the target's key store, where the CLI and the console read it. */
import { MIRROR_KEY_PREFIX } from '../base/mirror-keys.ts'
import { ClientError, type AdminOptions, type Client } from '../client.ts'

export const MIRROR_STATUS_PREFIX = `${MIRROR_KEY_PREFIX}status/`
/** How often the active instance stores its status. */
export const MIRROR_STATUS_INTERVAL_MS = 2000
const MIRROR_STALE_MS = 30_000
/** The key store's topic. Check that it exists before reading a key, because a read would create it. */
export const KEY_STORE_TOPIC = '__millrace_keys'

/** Something that a mirror does not copy, or that needs an operator. */
export interface MirrorFinding {
  /** Stable, such as `diverged` or `source-unreachable`. */
  readonly code: string
  /** `error`: records or state that should be copied are not. `note`: something is left out by design. */
  readonly severity: 'error' | 'note'
  /** What the finding is about, such as `orders-3`, `group billing` or `users`. It may contain text that users supplied. */
  readonly subject: string
  readonly message: string
  readonly remedy: string
}

export interface MirrorPartitionStatus {
  readonly topic: string
  readonly partition: number
  /** The source's high watermark when it last responded; null if it has not. */
  readonly sourceEndOffset: number | null
  /** The offset below which the target has committed the copied records. Null if that is not known yet. */
  readonly copiedEndOffset: number | null
  /** The lag in offsets, or null if either end offset is unknown. */
  readonly lagRecords: number | null
  /** The time since the target was last known to have every record of the source. It grows while the source is unreachable. */
  readonly lagMs: number
  /** Whether copying of this partition has stopped. One of the findings names the cause. */
  readonly isStuck: boolean
}

export interface MirrorStatus {
  readonly format: 1
  readonly name: string
  /** Identifies the active process. */
  readonly instance: string
  /** Null until the source has responded. */
  readonly sourceClusterId: string | null
  /** When the status was written. This time, `sourceSeenMs` and `cutMs` are by the clock of the active instance. */
  readonly updatedMs: number
  /** When the source last responded. */
  readonly sourceSeenMs: number | null
  readonly isConsistent: boolean
  /**
   * In consistent mode, consumers of the copy may read only up to a set of source offsets that is consistent across partitions
   * (the cut). This is the time of that cut.
   */
  readonly cutMs: number | null
  /** The number of records copied since the instance became active. */
  readonly copiedRecords: number
  readonly copiedBytes: number
  /** The partitions: stuck ones first, then ordered by lag. */
  readonly partitions: readonly MirrorPartitionStatus[]
  /** The findings, errors first. */
  readonly findings: readonly MirrorFinding[]
  /** The numbers of partitions and findings that did not fit into the stored value. */
  readonly omitted: { readonly partitions: number; readonly findings: number }
}

/**
 * Whether the status is too old, which means that no instance is active or that it cannot write to the target. The limit allows
 * time for a standby to take over.
 */
export function isStale({ updatedMs }: MirrorStatus, nowMs: number): boolean {
  return nowMs - updatedMs > MIRROR_STALE_MS
}

/**
 * The statuses of all mirrors into this cluster, sorted by name. It does not create the key store.
 *
 * @returns Null if the user may not read them.
 */
export async function readMirrorStatuses(
  client: Pick<Client, 'admin' | 'keys'>,
  options: AdminOptions = {},
): Promise<MirrorStatus[] | null> {
  const admin = client.admin()
  const call = { signal: options.signal, timeoutMs: options.timeoutMs }
  try {
    const topics = await admin.listTopics({ ...call, includeInternal: true })
    const hasStore = topics.some(({ name, isInternal }) => name === KEY_STORE_TOPIC && isInternal)
    const { entries } = hasStore ? await client.keys().list(MIRROR_STATUS_PREFIX, call) : { entries: [] }
    if (entries.length > 0)
      return entries.map(({ key, value }) => {
        const name = key.slice(MIRROR_STATUS_PREFIX.length)
        return { ...(parseMirrorStatus(new TextDecoder().decode(value)) ?? UNREADABLE), name }
      })
    // An empty result may only mean that the user lacks permission, because both listings omit what it may not see. So check the
    // permissions.
    const allowed = await admin.checkPermissions(
      [
        { operation: 'DESCRIBE', resourceType: 'TOPIC', resourceName: KEY_STORE_TOPIC },
        { operation: 'READ', resourceType: 'TOPIC', resourceName: `@keys/${MIRROR_STATUS_PREFIX}` },
      ],
      call,
    )
    return allowed.includes(false) ? null : []
  } catch (error) {
    const code = error instanceof ClientError ? error.code : ''
    if (code.endsWith('_AUTHORIZATION_FAILED')) return null
    if (code === 'CLIENT_UNSUPPORTED_BY_BROKER') return []
    throw error
  }
}

/**
 * Serializes a status as JSON of at most about 100 KB, in which a partition is a tuple of `PARTITION_FIELDS` and names its topic
 * by an index into `topics`.
 * The last findings and partitions that do not fit are counted in `omitted`.
 */
export function serializeMirrorStatus(status: MirrorStatus): string {
  const encoder = new TextEncoder()
  let bytes = 0
  const fits = (value: unknown, bytesMax: number): boolean => {
    const size = encoder.encode(JSON.stringify(value)).length + 1
    if (bytes + size > bytesMax) return false
    bytes += size
    return true
  }
  const findings: MirrorFinding[] = []
  for (const one of status.findings) {
    const finding = parseFinding({ ...one })
    if (!fits(finding, STATUS_BYTES_MAX / 2)) break
    findings.push(finding)
  }
  const topics = new Map<string, number>()
  const partitions: unknown[][] = []
  for (const one of status.partitions) {
    const index = topics.get(one.topic) ?? topics.size
    const numbers = { ...one, topic: index, lagMs: Math.round(one.lagMs), isStuck: Number(one.isStuck) }
    const tuple = PARTITION_FIELDS.map((name) => numbers[name])
    if (!fits(index === topics.size ? [one.topic, tuple] : tuple, STATUS_BYTES_MAX)) break
    topics.set(one.topic, index)
    partitions.push(tuple)
  }
  const omitted = {
    partitions: status.omitted.partitions + status.partitions.length - partitions.length,
    findings: status.omitted.findings + status.findings.length - findings.length,
  }
  return JSON.stringify({ ...status, topics: [...topics.keys()], partitions, findings, omitted })
}

/**
 * Parses a stored status. The text is untrusted, because anyone who may write the key can set it. Fields of the wrong type get
 * neutral values, and unknown fields are dropped.
 *
 * @returns Null if it is not a status of format 1.
 */
export function parseMirrorStatus(json: string): MirrorStatus | null {
  let fields: Fields
  try {
    fields = fieldsOf(JSON.parse(json))
  } catch {
    return null
  }
  if (fields['format'] !== 1) return null
  const omitted = fieldsOf(fields['omitted'])
  return {
    format: 1,
    name: textOf(fields['name']),
    instance: textOf(fields['instance']),
    sourceClusterId: textOf(fields['sourceClusterId']) || null,
    updatedMs: numberOf(fields['updatedMs']) ?? 0,
    sourceSeenMs: numberOf(fields['sourceSeenMs']),
    isConsistent: fields['isConsistent'] === true,
    cutMs: numberOf(fields['cutMs']),
    copiedRecords: numberOf(fields['copiedRecords']) ?? 0,
    copiedBytes: numberOf(fields['copiedBytes']) ?? 0,
    partitions: listOf(fields['partitions']).flatMap((one) =>
      parsePartition(one, fieldsOf(fields['topics'])),
    ),
    findings: listOf(fields['findings']).map(parseFinding),
    omitted: {
      partitions: numberOf(omitted['partitions']) ?? 0,
      findings: numberOf(omitted['findings']) ?? 0,
    },
  }
}

type Fields = Readonly<Record<string, unknown>>

const TEXT_LENGTH_MAX = 2000
/** The size limit of a stored status, which is written every two seconds. About 3,000 partitions fit. */
const STATUS_BYTES_MAX = 100_000
const PARTITION_FIELDS = [
  'topic',
  'partition',
  'sourceEndOffset',
  'copiedEndOffset',
  'lagRecords',
  'lagMs',
  'isStuck',
] as const

const UNREADABLE: MirrorStatus = {
  ...parseMirrorStatus('{"format":1}')!,
  findings: [
    {
      code: 'status-unreadable',
      severity: 'error',
      subject: 'status',
      message: 'Cannot read the status: it is damaged, or of a later release',
      remedy: "Use the mirror's release to read it",
    },
  ],
}

function parseFinding(fields: Fields): MirrorFinding {
  return {
    code: textOf(fields['code']),
    severity: fields['severity'] === 'note' ? 'note' : 'error',
    subject: textOf(fields['subject']),
    message: textOf(fields['message']),
    remedy: textOf(fields['remedy']),
  }
}

function parsePartition(tuple: Fields, topics: Fields): MirrorPartitionStatus[] {
  const fields = Object.fromEntries(PARTITION_FIELDS.map((name, index) => [name, tuple[index]]))
  const [topic, partition] = [textOf(topics[numberOf(fields['topic']) ?? -1]), numberOf(fields['partition'])]
  if (topic === '' || partition === null || !Number.isInteger(partition)) return []
  return [
    {
      topic,
      partition,
      sourceEndOffset: numberOf(fields['sourceEndOffset']),
      copiedEndOffset: numberOf(fields['copiedEndOffset']),
      lagRecords: numberOf(fields['lagRecords']),
      lagMs: numberOf(fields['lagMs']) ?? 0,
      isStuck: fields['isStuck'] === 1,
    },
  ]
}

function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}
}

function listOf(value: unknown): Fields[] {
  return Array.isArray(value)
    ? value.filter((item) => typeof item === 'object' && item !== null).map(fieldsOf)
    : []
}

/** Returns a string of limited length. Lone surrogates are replaced, because they cannot be encoded in a link. */
function textOf(value: unknown): string {
  return typeof value === 'string' ? value.slice(0, TEXT_LENGTH_MAX).replace(/\p{Cs}/gu, '\ufffd') : ''
}

function numberOf(value: unknown): number | null {
  return typeof value === 'number' && value >= 0 && value <= Number.MAX_SAFE_INTEGER ? value : null
}
