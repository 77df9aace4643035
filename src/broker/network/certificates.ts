/**
 * The TLS credentials of a node, by listener. Changed files and configs apply to new connections only, and only once they are valid:
 * a reload never closes a connection, and a failed one keeps the previous certificate.
 */
import { NetworkError, type Cancel, type Env, type Network } from '../../env/index.ts'
import type { ListenTls, LoadedKeystores, TlsOptions, TlsPeer } from '../../env/tls.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { usesTls, type ListenerSecurity } from '../config/listener-spec.ts'
import { mapSubject } from '../config/principal-mapping.ts'
import { tlsSettingsOf, type ListenerTlsSettings } from '../config/tls-settings.ts'
import { Lanes } from '../../base/serial-queue.ts'
import { labelsOf, renderFamily } from '../../base/metric-family.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import { checkDirectories, dynamicTlsSettings, storedKeystores } from '../config/dynamic-keystores.ts'
import { overrideKey } from '../config/listener-settings.ts'

type Ports = Pick<Env, 'clock' | 'logger' | 'loadKeystores'>

interface Entry {
  readonly listener: string
  readonly spec: ListenerSecurity
  /** The TLS settings from the static configuration, without dynamic configs. */
  readonly settings: ListenerTlsSettings
  loaded: LoadedKeystores
  credentials: TlsOptions
  /** Why the last reload failed, or null. */
  failure: string | null
  cancelReload?: Cancel
}

export class Certificates {
  /** Runs the requests that change keystores one at a time, so that each is checked against the result of the previous one. @internal */
  readonly changes = new Lanes(1)
  readonly #ports: Ports
  readonly #config: BrokerConfig
  readonly #entries = new Map<string, Entry>()
  /** The current dynamic keystore configs. A reload in progress discards its result if this map has been replaced. */
  #dynamic: ConfigEntries = new Map()
  #isClosed = false

  constructor(ports: Ports, config: BrokerConfig) {
    this.#ports = ports
    this.#config = config
  }

  /** Loads every store and watches it until `close`. @throws {NetworkError} `NETWORK_TLS_FAILED`. */
  async open(): Promise<void> {
    for (const spec of [...this.#config.listeners, this.#config.peerListener]) {
      if (spec === undefined || !usesTls(spec) || this.#entries.has(spec.name)) continue
      const settings = tlsSettingsOf(this.#config, spec)
      const loaded = await this.#load(settings).catch((error: unknown) => {
        const cause = (error as Error).message
        const advice = cause.includes('md too weak')
          ? '. Replace the certificates that are signed with SHA-1 or MD5'
          : ''
        const message = `Cannot use TLS on listener ${spec.name}: ${cause}${advice}`
        throw new NetworkError('NETWORK_TLS_FAILED', message, { cause: error })
      })
      const credentials = { ...loaded.credentials, ...settings.options }
      const entry = { listener: spec.name, spec, settings, loaded, credentials, failure: null }
      this.#entries.set(spec.name, entry)
      this.#scheduleReload(entry)
    }
  }

  close(): void {
    this.#isClosed = true
    for (const { cancelReload } of this.#entries.values()) cancelReload?.()
  }

  /** Starts to load the stores that the dynamic configs of this node name. @internal */
  apply(image: ClusterImage): void {
    const dynamic = storedKeystores(image, this.#config.nodeId)
    if (JSON.stringify([...dynamic]) === JSON.stringify([...this.#dynamic])) return
    const prefixes = Array.from(this.#entries.keys(), (name) => overrideKey(name, 'ssl.'))
    for (const key of dynamic.keys()) {
      if (!prefixes.some((prefix) => key.startsWith(prefix)))
        this.#ports.logger.warn('Ignoring a dynamic config: it names no TLS listener of this node', {
          event: 'tls.store_unused',
          key,
        })
    }
    void this.reload(image)
  }

  /** Loads the stores now, even if the configs are unchanged. A failure is logged. @internal */
  async reload(image: ClusterImage): Promise<void> {
    if (this.#isClosed) return
    this.#dynamic = storedKeystores(image, this.#config.nodeId)
    for (const entry of this.#entries.values()) entry.cancelReload?.()
    await Promise.all(Array.from(this.#entries.values(), (entry) => this.#reload(entry)))
  }

  /** Why the listeners that `changedKeys` name could not use these dynamic configs, or null. @internal */
  async findProblem(dynamic: ConfigEntries, changedKeys: readonly string[]): Promise<string | null> {
    try {
      checkDirectories(this.#config, dynamic)
      for (const { spec } of this.#entries.values()) {
        if (changedKeys.some((key) => key.startsWith(overrideKey(spec.name, ''))))
          await this.#load(dynamicTlsSettings(this.#config, spec, dynamic))
      }
      return null
    } catch (error) {
      return (error as Error).message
    }
  }

  /** Undefined for a listener without TLS. */
  forListener(name: string): ListenTls | undefined {
    const entry = this.#entries.get(name)
    if (entry === undefined) return undefined
    return { credentials: () => entry.credentials, clientAuth: entry.settings.clientAuth }
  }

  /** Wraps a network so that it connects to other nodes with the current credentials. */
  forPeers(network: Network): Network {
    const { peerListener } = this.#config
    if (peerListener === undefined || !usesTls(peerListener)) return network
    return {
      resolvesNames: network.resolvesNames,
      spareDescriptors: network.spareDescriptors,
      listen: (options, accept) => network.listen(options, accept),
      connect: (url, options) =>
        network.connect(url, { ...options, tls: this.#entries.get(peerListener.name)!.credentials }),
    }
  }

  /** The user name of a client certificate: null without a certificate, undefined if no mapping rule matches. */
  userOf(listener: string, peer: TlsPeer | undefined): string | null | undefined {
    const subject = peer?.subject ?? null
    if (subject === null) return null
    return mapSubject(this.#entries.get(listener)!.settings.mappingRules, subject) ?? undefined
  }

  /** In Prometheus' text format; empty without TLS. */
  metrics(): string {
    const entries = [...this.#entries.values()].filter(({ loaded }) => loaded.expiresAtMs !== null)
    if (entries.length === 0) return ''
    const gauge = (name: string, help: string, valueOf: (entry: Entry) => number): string => {
      const samples = entries.map((entry) => ({
        labels: labelsOf({ listener: entry.listener }),
        value: valueOf(entry),
      }))
      return renderFamily({ name, type: 'gauge', help, samples })
    }
    return (
      gauge(
        'millrace_tls_certificate_expiry_timestamp_seconds',
        'Earliest expiry in the certificate chain in use.',
        ({ loaded }) => loaded.expiresAtMs! / 1000,
      ) +
      gauge(
        'millrace_tls_reload_failed',
        '1 while the keystore or truststore on disk is unusable.',
        ({ failure }) => Number(failure !== null),
      )
    )
  }

  #load(settings: ListenerTlsSettings, previous?: LoadedKeystores): Promise<LoadedKeystores> {
    return (
      this.#ports.loadKeystores?.(settings, previous) ?? Promise.reject(new Error('the simulator has no TLS'))
    )
  }

  #scheduleReload(entry: Entry): void {
    if (!this.#isClosed)
      entry.cancelReload = this.#ports.clock.after(entry.settings.reloadMs, () => void this.#reload(entry))
  }

  async #reload(entry: Entry): Promise<void> {
    const { logger } = this.#ports
    const { listener, settings } = entry
    const dynamic = this.#dynamic
    try {
      const loaded = await this.#load(dynamicTlsSettings(this.#config, entry.spec, dynamic), entry.loaded)
      // Discard the result if a newer reload has started. That reload also schedules the next one.
      if (dynamic !== this.#dynamic) return
      entry.failure = null
      if (loaded !== entry.loaded) {
        entry.loaded = loaded
        entry.credentials = { ...loaded.credentials, ...settings.options }
        logger.info('Reloaded the TLS certificates', { event: 'tls.reloaded', listener })
      }
    } catch (error) {
      if (dynamic !== this.#dynamic) return
      const reason = (error as Error).message
      if (reason !== entry.failure)
        logger.error('Cannot reload the TLS certificates; keeping the previous ones', {
          event: 'tls.reload_failed',
          listener,
          reason,
        })
      entry.failure = reason
    }
    this.#scheduleReload(entry)
  }
}
