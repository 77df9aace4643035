/**
 * Validates the schema IDs of produced records. Data plane: the IDs of each subject are cached, and the walk over the records
 * that every batch gets anyway compares them.
 *
 * Invariants (docs/development/faults.md SR4):
 * - A record is rejected only after a lookup that began after its batch arrived, so a new ID is accepted at once.
 * - While the registry is reachable, a deleted version is accepted for at most `STALE_MS`. While it is not, known IDs stay valid.
 */
import type { Clock } from '../../env/index.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { reject } from '../../records/produce-rejection.ts'
import type { RecordsJob, RecordsResult } from '../../records/produced-records.ts'
import type { AllowedIds } from '../../records/schema-id.ts'
import { NO_BODY } from './registry-call.ts'
import type { RegistryServer } from './registry-server.ts'

/** Cached IDs older than this are refreshed in the background. */
const FRESH_MS = 2500
/** If the cached IDs are older than this, a batch waits for their refresh. */
const STALE_MS = 5000
const LOOKUP_TIMEOUT_MS = 2000
/** The most subjects in the cache; a topic needs up to two. Beyond this, the oldest is evicted and must be looked up again. */
const SUBJECTS_MAX = 20_000

type Validated = RecordsResult | Promise<RecordsResult>

interface Subject {
  allowed: AllowedIds
  /** When the last lookup began, or failed; monotonic. */
  checkedAtMs: number
  hasFailed: boolean
  /** The lookup in progress, and the one that follows it. They resolve to whether they succeeded. */
  current: Promise<boolean> | null
  next: Promise<boolean> | null
}

const utf8 = new TextDecoder()

export class SchemaValidation {
  readonly #clock: Clock
  readonly #registry: Pick<RegistryServer, 'serve'>
  readonly #subjects = new Map<string, Subject>()

  constructor(clock: Clock, registry: Pick<RegistryServer, 'serve'>) {
    this.#clock = clock
    this.#registry = registry
  }

  /** Validates with the rules that the topic's config adds. */
  run(
    topic: string,
    config: TopicConfig,
    job: RecordsJob,
    validator: { validate(job: RecordsJob): Validated },
  ): Validated {
    const key = config.validatesKeySchema ? this.#subject(`${topic}-key`) : null
    const value = config.validatesValueSchema ? this.#subject(`${topic}-value`) : null
    const subjects = [key, value].filter((subject) => subject !== null)
    const check = (): Validated =>
      validator.validate({
        ...job,
        rules: { ...job.rules, schemaIds: { key: key?.allowed ?? null, value: value?.allowed ?? null } },
      })
    const lookUp = async (): Promise<RecordsResult> => {
      const isCurrent = (await Promise.all(subjects.map((subject) => this.#refresh(subject)))).every(Boolean)
      const result = await check()
      if (isCurrent || !hasUnknownId(result)) return result
      // This error is retriable, and tells the producer that nothing was appended.
      return reject(
        'NOT_ENOUGH_REPLICAS',
        'its schema IDs cannot be checked, because the schema registry is unavailable',
      )
    }
    const nowMs = this.#clock.monotonicMs()
    for (const subject of subjects) {
      const ageMs = nowMs - subject.checkedAtMs
      if (ageMs > STALE_MS && !subject.hasFailed) return lookUp()
      if (ageMs > FRESH_MS && subject.current === null) void this.#refresh(subject)
    }
    const conclude = (result: RecordsResult): Validated => (hasUnknownId(result) ? lookUp() : result)
    const result = check()
    return result instanceof Promise ? result.then(conclude) : conclude(result)
  }

  #subject(name: string): Subject {
    let subject = this.#subjects.get(name)
    if (subject === undefined) {
      if (this.#subjects.size >= SUBJECTS_MAX) this.#subjects.delete(this.#subjects.keys().next().value!)
      subject = {
        allowed: { subject: name, ids: new Set() },
        checkedAtMs: -Infinity,
        hasFailed: false,
        current: null,
        next: null,
      }
      this.#subjects.set(name, subject)
    }
    return subject
  }

  /**
   * Refreshes a subject's IDs. A lookup already in progress may predate the registration of the caller's ID, so the caller waits
   * for the next lookup.
   */
  #refresh(subject: Subject): Promise<boolean> {
    if (subject.current === null) return (subject.current = this.#fetch(subject))
    return (subject.next ??= subject.current.then(() => {
      subject.next = null
      return subject.current ?? this.#refresh(subject)
    }))
  }

  async #fetch(subject: Subject): Promise<boolean> {
    const name = subject.allowed.subject
    const startMs = this.#clock.monotonicMs()
    const call = {
      method: 'GET',
      target: `/millrace/subjects/${name}/ids`,
      body: NO_BODY,
      requester: null,
      timeoutMs: LOOKUP_TIMEOUT_MS,
    }
    const { status, body } = await this.#registry.serve(call)
    subject.current = null
    subject.hasFailed = status !== 200
    subject.checkedAtMs = subject.hasFailed ? this.#clock.monotonicMs() : startMs
    if (!subject.hasFailed)
      subject.allowed = { subject: name, ids: new Set(JSON.parse(utf8.decode(body)) as number[]) }
    return !subject.hasFailed
  }
}

function hasUnknownId(result: RecordsResult): boolean {
  return result.kind === 'invalid' && result.hasUnknownSchemaId === true
}
