/**
 * Finds the config changes that shorten a topic's effective retention. All brokers are queried, because each takes its defaults from
 * its own settings file, and records expire only when two machines agree (docs/development/retention-design.md).
 */
import { configEntry, RESOURCE_TYPES } from '../../client/admin/admin-answers.ts'
import type { AdminRequests } from '../../client/admin/admin-requests.ts'
import type { ConfigEntry } from '../../client/admin/admin-types.ts'
import { ClientError } from '../../client/client-error.ts'
import { RETENTION_CONFIGS, shortensRetention } from '../../metadata/retention-changes.ts'

/** The timeout for a broker's response. A broker that times out is not queried again, so it delays the run only once. */
const RESPONSE_MS = 5000
const MACHINES_TO_AGREE = 2

type Entries = ReadonlyMap<string, ConfigEntry>

/** A topic's configs as one broker reports them. */
interface Report {
  readonly machine: string
  readonly entries: Entries
}

export interface ConfigStep {
  readonly from: string
  readonly to: string
  readonly isShortening: boolean
}

export class RetentionSurvey {
  readonly #requests: AdminRequests
  readonly #unresponsiveIds = new Set<number>()

  constructor(requests: AdminRequests) {
    this.#requests = requests
  }

  /**
   * @param entries - The topic's configs, with synonyms, from any broker.
   * @param set - The new values. Null restores the default.
   */
  async compare(
    topic: string,
    entries: Entries,
    set: Readonly<Record<string, string | null>>,
  ): Promise<Map<string, ConfigStep>> {
    const keys = Object.keys(set).filter((key) => RETENTION_CONFIGS.includes(key))
    const surveyed = keys.length === 0 ? [] : await this.#survey(topic, keys)
    const single = [{ machine: '', entries }]
    return new Map(
      Object.entries(set).map(([key, value]) => [
        key,
        judge(surveyed.length > 0 && keys.includes(key) ? surveyed : single, key, value),
      ]),
    )
  }

  async #survey(topic: string, keys: readonly string[]): Promise<Report[]> {
    const nodes = [...this.#requests.cluster.nodes]
    // Brokers on one host share a settings file, so they count as one machine. If the whole cluster is on one host, each broker
    // counts separately.
    const hasOneHost = new Set(nodes.map(([, { host }]) => host)).size === 1
    const answers = await Promise.all(
      nodes.map(async ([id, { host }]) => {
        const entries = await this.#ask(id, topic, keys)
        return entries === null ? [] : [{ machine: hasOneHost ? String(id) : host, entries }]
      }),
    )
    const reports = answers.flat()
    if (nodes.length > 1 && reports.length < MACHINES_TO_AGREE)
      this.#requests.cluster.ports.logger.warn(
        "Cannot confirm the retention in force: only one broker responds. Changes are compared with that broker's defaults",
        { event: 'apply.retention_unconfirmed' },
      )
    return reports
  }

  async #ask(id: number, topic: string, keys: readonly string[]): Promise<Entries | null> {
    if (this.#unresponsiveIds.has(id)) return null
    const resources = [{ resourceType: RESOURCE_TYPES.topic, resourceName: topic, configurationKeys: keys }]
    const aborter = new AbortController()
    const cancel = this.#requests.cluster.ports.clock.after(RESPONSE_MS, () => aborter.abort())
    try {
      const { results } = await this.#requests
        .link(id)
        .request('DescribeConfigs', { resources, includeSynonyms: true }, { signal: aborter.signal })
      if (results[0]?.errorCode !== 0) return null
      return new Map(results[0].configs.map(configEntry).map((entry) => [entry.name, entry]))
    } catch (error) {
      if (!(error instanceof ClientError) && !aborter.signal.aborted) throw error
      // Skip the broker, because `millrace apply` must also work while a broker is down.
      this.#unresponsiveIds.add(id)
      return null
    } finally {
      cancel()
    }
  }
}

/**
 * Decides from the brokers' reports whether a config change shortens retention. It does not if at least two machines agree on
 * that. The exception is a change that removes the config, which does shorten retention if the default is shorter on two
 * machines.
 */
function judge(reports: readonly Report[], key: string, value: string | null): ConfigStep {
  const steps = reports.map(({ machine, entries }) => {
    const entry = entries.get(key)
    const from = entry?.value ?? ''
    const to = value ?? entry?.synonyms.find(({ source }) => source !== 'topic')?.value ?? ''
    return { machine, from, to, isShortening: shortensRetention(key, from, to) }
  })
  const machinesOf = (some: typeof steps): number => new Set(some.map(({ machine }) => machine)).size
  const needed = Math.min(MACHINES_TO_AGREE, machinesOf(steps))
  const safe = steps.filter(({ isShortening }) => !isShortening)
  const shortening = steps.filter(({ isShortening }) => isShortening)
  const isSafe = machinesOf(safe) >= needed && (value !== null || machinesOf(shortening) < MACHINES_TO_AGREE)
  const agreeing = isSafe ? safe : shortening
  // For display, prefer old and new values on which two brokers agree.
  const shared = agreeing.find((one) =>
    agreeing.some((other) => other !== one && other.from === one.from && other.to === one.to),
  )
  return shared ?? agreeing[0]!
}
