/**
 * The link to one broker: a connection that is opened on first use, and reopened after it is lost. The link negotiates
 * API versions, authenticates, checks the cluster ID, and turns every failure into a `ClientError`.
 *
 * Invariants:
 * - A link has at most one connection and one connection attempt at a time. A backoff follows each failed attempt.
 * - A connection is used only if its broker belongs to the client's cluster, because another cluster can take over an
 *   address.
 * - The link retries a request only after an authorization error, with a new OAuth token. Callers handle all other
 *   retries.
 * - A broker that does not respond to a request or a connection attempt is reported as silent (unresponsive) within
 *   `SILENCE_MS`.
 */
import { PACKAGE_VERSION } from '../../base/build-info.ts'
import { backoffMs } from '../../base/backoff.ts'
import { EncodeError } from '../../bytes/encode-error.ts'
import { NetworkError, type Connection } from '../../env/index.ts'
import { CERTIFICATE_HINT, isTlsFailure } from '../../env/tls.ts'
import { apis, type ApiName, type RequestInputOf, type ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { ChannelError, ClientChannel } from '../../rpc/client-channel.ts'
import type { Address } from './address.ts'
import { abortable, pause } from '../abortable-waits.ts'
import { brokerError, ClientError, toError } from '../client-error.ts'
import {
  PING_AFTER_MS,
  RESPONSE_BYTES_MAX,
  SEND_HIGH_WATER_BYTES,
  SILENCE_MS,
  type ClientConfig,
  type ClientPorts,
} from '../client-options.ts'
import { connectWithCertificate } from '../credential-functions.ts'
import type { Monitor } from '../monitor.ts'
import { checkRequestLimits, mayHaveTooManyItems } from '../request-limits.ts'
import { CallLanes, isDirect } from './call-lanes.ts'
import { checkClusterId, findOtherCluster } from './cluster-identity.ts'
import { checkClusterLevel, mayBeTooOld, needsCurrentCluster, OWN_API_KEY_MIN } from './cluster-level.ts'
import { isRepeatableDenial } from './denied-requests.ts'
import { IDLE_MS, IdleCheck } from './idle-check.ts'
import { checkSaslNotRequired, SaslLogin } from './sasl-login.ts'

/** The software name and version that the client sends in ApiVersions (KIP-511). The version is that of the package. */
export const SOFTWARE = { clientSoftwareName: 'millrace', clientSoftwareVersion: PACKAGE_VERSION }

/**
 * The most ApiVersions requests in one handshake. The first request uses the client's version. After
 * UNSUPPORTED_VERSION, the second uses the version that the broker offers. The third uses version 0, which every broker
 * supports.
 */
const HANDSHAKE_ATTEMPTS_MAX = 3

/**
 * The versions of ApiVersions to try if a server closes the connection instead of responding with UNSUPPORTED_VERSION.
 * Version 3 is the last one before Kafka 3.9, and every broker supports version 0.
 */
const FALLBACK_VERSIONS = [3, 0] as const
/**
 * How often to try `FALLBACK_VERSIONS` at a server that has accepted the latest version of ApiVersions before: on every
 * 8th consecutive connection attempt. The other attempts try only the latest version. If such a server resets
 * connections, it is probably just restarting, and an older version would not help.
 */
const FALLBACK_EVERY = 8

/** The first version of Metadata whose response has the cluster ID. */
const CLUSTER_ID_SINCE_VERSION = 2

/**
 * After this many consecutive connections that the broker closed before its first response, the client concludes that
 * the broker rejects its TLS certificate. One closed connection is not enough, because the broker may just be
 * restarting.
 */
const EARLY_CLOSES_MAX = 3

/** The client waits out a throttle time up to this length, in ms. During a longer one, it also asks the broker when it ends. */
const SHORT_THROTTLE_MS = 1000

const UNSUPPORTED_VERSION = errorCode('UNSUPPORTED_VERSION')

export interface RequestOptions {
  /** The request timeout in ms, counted from when the request is sent. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number
  /** How long the request allows the broker to delay its response, as a long poll does, in ms. Default 0. */
  readonly expectedMs?: number
  readonly signal?: AbortSignal | undefined
  /** The highest API version to use, for a request with fields that later versions lack. */
  readonly versionMax?: number
  /** `own`: it stays on this connection, also in a burst. `second`: it never shares one with sends and heartbeats. @internal */
  readonly connection?: 'own' | 'second'
  /**
   * Decides whether an authorization error in a response is final. If the function returns true, `request` returns the
   * response to its caller. Otherwise the link may renew the OAuth token and repeat the request once.
   *
   * @internal
   */
  readonly isDenialFinal?: (response: never) => boolean
}

/** What a link needs from the `Cluster` that owns it. @internal */
export interface LinkOwner {
  /** The ID of the client's cluster. While it is null, the link accepts a broker of any cluster. */
  clusterId(): string | null
  /**
   * Called when the broker at the link's address reports another cluster ID than `clusterId()`. Resolves when the
   * `Cluster` has decided whether the client switches to that other cluster. Never rejects.
   */
  onOtherCluster(): Promise<void>
  onResponse(): void
  /** The second connection to the link's broker, for bursts of reads. Null if the link is not shared, or no connection opens. Never rejects. */
  connectSecond(link: BrokerLink): Promise<ReadyLink | null>
}

export class BrokerLink {
  readonly address: Address
  /** The cluster that created the link. @internal */
  owner: LinkOwner | null = null
  /** Whether a producer uses the link, so that other requests could wait behind its records. @internal */
  carriesRecords = false
  readonly #ports: ClientPorts
  readonly #config: ClientConfig
  readonly #monitor: Monitor
  readonly #closing = new AbortController()
  #ready: ReadyLink | null = null
  #connecting: Promise<ReadyLink> | null = null
  #isRetired = false
  /**
   * Whether the listener may require SASL. True if the last connection closed with no response after the handshake. A
   * SASL listener behaves that way towards a client without credentials: it responds to ApiVersions, and disconnects at
   * any other request.
   */
  #mayRequireSasl = false
  #failureCount = 0
  /** Whether the broker accepted the latest version of ApiVersions on the last connection. */
  #acceptsLatestVersion = false
  /**
   * The number of consecutive connections with a client certificate that the broker closed before its first response.
   */
  #earlyCloseCount = 0
  #notBeforeMs = 0
  readonly #watchers = new Set<() => void>()
  /** When the current connection attempt began, on the monotonic clock; null if there is none. */
  #openingSinceMs: number | null = null
  /**
   * Called when the broker has not responded for `SILENCE_MS`, and again after each further `SILENCE_MS`. Set by the
   * owner.
   */
  onSilent: () => void = () => undefined
  /** Called at the first failed connection attempt after a successful one. Set by the owner. */
  onUnreachable: () => void = () => undefined

  constructor(ports: ClientPorts, config: ClientConfig, address: Address, monitor: Monitor) {
    this.#monitor = monitor
    this.#ports = ports
    this.#config = config
    this.address = address
  }

  /** The open connection, or null if there is none. */
  get ready(): ReadyLink | null {
    return this.#ready
  }

  /** Whether the link is closed permanently. */
  get isClosed(): boolean {
    return this.#closing.signal.aborted
  }

  /** Whether a request or a connection attempt is pending, and the broker has not responded for `SILENCE_MS`. */
  get isSilent(): boolean {
    if (this.#ready !== null) return this.#ready.channel.isUnresponsive
    const sinceMs = this.#openingSinceMs
    return sinceMs !== null && this.#ports.clock.monotonicMs() - sinceMs >= SILENCE_MS
  }

  /** Whether the last connection attempt failed. @internal */
  get isUnreachable(): boolean {
    return this.#failureCount > 0
  }

  /** When the reconnect backoff after the last failed attempt ends, on the monotonic clock. */
  get notBeforeMs(): number {
    return this.#notBeforeMs
  }

  /**
   * Calls `watcher` whenever the connection opens or closes, its full send buffer drains, or a throttle ends early. Returns the function that
   * unsubscribes.
   */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher)
    return () => this.#watchers.delete(watcher)
  }

  /**
   * Returns the open connection, and connects first if there is none.
   *
   * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, `CLIENT_UNSUPPORTED_BY_BROKER`, `CLIENT_ABORTED`, `CLIENT_CLOSED`.
   */
  connect(signal?: AbortSignal): Promise<ReadyLink> {
    if (this.#ready !== null) return Promise.resolve(this.#ready)
    const connecting = this.connectOnce().catch(async (error: unknown) => {
      const other = findOtherCluster(error)
      if (other === null) throw error
      await this.owner?.onOtherCluster()
      if (this.owner?.clusterId() !== other.clusterId) throw error
      return this.connectOnce()
    })
    return abortable(connecting, `Cannot connect to ${this.address.label}`, signal)
  }

  /**
   * Like `connect`, but fails at once if the broker belongs to another cluster. In that case, `connect` waits for a
   * metadata update, which may switch the client to the other cluster.
   *
   * Code that runs inside a metadata update must call `connectOnce`. With `connect`, the update would wait for itself.
   *
   * @internal
   */
  connectOnce(): Promise<ReadyLink> {
    if (this.#ready !== null) return Promise.resolve(this.#ready)
    return (this.#connecting ??= this.#connect().finally(() => (this.#connecting = null)))
  }

  /** Closes the connection, if there is one. The next use reconnects without a backoff. @internal */
  disconnect(reason: string): void {
    this.#notBeforeMs = 0
    this.#ready?.channel.close(reason)
    this.#lost(reason)
  }

  /**
   * Connects, and waits until the broker's throttle on the connection has ended, or the connection is lost.
   *
   * @throws {ClientError} As `connect`.
   */
  async unthrottled(attempted: string, signal?: AbortSignal): Promise<ReadyLink> {
    const ready = await this.connect(signal)
    const throttleMs = ready.throttleMs()
    if (throttleMs === 0 || this.#ready !== ready) return ready
    const ended = new AbortController()
    const unwatch = this.watch(() => {
      if (this.#ready !== ready || ready.throttleMs() === 0) ended.abort()
    })
    await pause(this.#ports.clock, throttleMs, attempted, signal, ended.signal).finally(unwatch)
    return ready
  }

  /** Called when the broker has ended a throttle early. @internal */
  throttleEnded(): void {
    this.#notify()
  }

  /**
   * Sends a request and waits for the response.
   *
   * @throws {ClientError} As `connect`; also `CLIENT_DISCONNECTED`, `CLIENT_TIMED_OUT`, `CLIENT_PROTOCOL_VIOLATED`.
   */
  async request<A extends ApiName>(
    api: A,
    body: RequestInputOf<A>,
    options: RequestOptions = {},
  ): Promise<ResponseOf<A>> {
    const ready = await this.unthrottled(`Cannot send ${api}`, options.signal)
    return ready.request(api, body, options)
  }

  /**
   * Closes this link permanently while the client stays open. Pending requests fail with a retriable error, so that
   * their callers retry on another link.
   */
  retire(): void {
    this.#isRetired = true
    this.close()
  }

  /** Closes the link permanently. Pending requests fail with `CLIENT_CLOSED`. */
  close(): void {
    this.#closing.abort()
    this.#ready?.channel.close()
    this.#lost('closed by the client')
  }

  async #connect(): Promise<ReadyLink> {
    const { clock, random } = this.#ports
    const delayMs = this.#notBeforeMs - clock.monotonicMs()
    try {
      if (delayMs > 0) await pause(clock, delayMs, this.#attempted(), this.#closing.signal)
      const ready = await this.#reportSilenceDuring(() => this.#openWithFallback())
      this.#failureCount = 0
      this.#ready = ready
      this.#monitor.counters.connections.open++
      this.#monitor.counters.connections.opened++
      this.#monitor.emit('connect', { address: this.address.label })
      this.#notify()
      return ready
    } catch (thrown) {
      this.#failureCount++
      this.#earlyCloseCount = toError(thrown).message.includes(CERTIFICATE_HINT)
        ? this.#earlyCloseCount + 1
        : 0
      this.#notBeforeMs = clock.monotonicMs() + backoffMs(this.#config.backoff, this.#failureCount, random)
      const error = this.#connectError(toError(thrown))
      if (!this.isClosed) {
        this.#monitor.counters.connections.failed++
        this.#monitor.emit('connectError', { address: this.address.label, error })
        if (this.#failureCount === 1) this.onUnreachable()
      }
      throw error
    }
  }

  /** Runs the connection attempt `open`, and calls `onSilent` after every `SILENCE_MS` that it takes. */
  async #reportSilenceDuring<T>(open: () => Promise<T>): Promise<T> {
    const { clock } = this.#ports
    const onSilent = (): void => {
      cancel = clock.after(SILENCE_MS, onSilent)
      this.onSilent()
    }
    let cancel = clock.after(SILENCE_MS, onSilent)
    this.#openingSinceMs = clock.monotonicMs()
    try {
      return await open()
    } finally {
      this.#openingSinceMs = null
      cancel()
    }
  }

  #dial(): Promise<Connection> {
    return connectWithCertificate(this.#ports, this.#config.getCertificate, this.address, {
      timeoutMs: this.#config.connectTimeoutMs,
      messageBytesMax: RESPONSE_BYTES_MAX,
      sendHighWaterBytes: SEND_HIGH_WATER_BYTES,
      signal: this.#closing.signal,
      tls: this.#config.tls ?? undefined,
    })
  }

  /** Sends ApiVersions on a separate, temporary connection. Resolves if the broker responds. */
  async #probe(version: number): Promise<void> {
    const { clientId, connectTimeoutMs } = this.#config
    const channel = new ClientChannel(await this.#dial(), this.#ports.clock, {
      clientId,
      sendHighWaterBytes: SEND_HIGH_WATER_BYTES,
      onClose: () => undefined,
    })
    await handshake(channel, version, connectTimeoutMs, this.#closing.signal).finally(() => channel.close())
  }

  /**
   * Opens a connection with the latest version of ApiVersions, and falls back to older versions if the server resets
   * it. Some servers, such as Azure Event Hubs, reset a connection that begins with a version that they do not support.
   */
  async #openWithFallback(): Promise<ReadyLink> {
    const latest = apis.ApiVersions.versions.last
    const mayFallBack = !this.#acceptsLatestVersion || (this.#failureCount + 1) % FALLBACK_EVERY === 0
    let firstError: Error | undefined
    for (const version of mayFallBack ? [latest, ...FALLBACK_VERSIONS] : [latest]) {
      const opening = { hasResponse: false }
      try {
        const ready = await this.#open(version, opening)
        this.#acceptsLatestVersion = version === latest
        return ready
      } catch (error) {
        const wasReset =
          error instanceof ChannelError && error.code === 'CHANNEL_CLOSED' && !opening.hasResponse
        if (!wasReset || isTlsFailure(error.message)) throw error
        firstError ??= error
      }
    }
    throw firstError!
  }

  /**
   * Opens one connection: dials, negotiates API versions, authenticates, and checks the cluster ID.
   *
   * @param firstVersion - The version of the first ApiVersions request.
   */
  async #open(firstVersion: number, opening: { hasResponse: boolean }): Promise<ReadyLink> {
    const { clock } = this.#ports
    const { clientId, connectTimeoutMs, sasl } = this.#config
    const { label } = this.address
    const { signal } = this.#closing
    const connection = await this.#dial()
    if (connection.transport === 'websocket') connection.setBounds({ idleMs: PING_AFTER_MS })
    let login: SaslLogin | undefined
    let negotiatedAtMs: number | undefined
    const afterIdle = (timeoutMs: number): void => {
      // Send no ping (see idle-check.ts) if the client has no SASL credentials and has had no response since the
      // handshake. The ping would hide that the listener requires SASL. The link detects such a listener by a
      // connection that closes with no response after the handshake (`#mayRequireSasl`). But a ping is an ApiVersions
      // request, and a SASL listener responds to those even without a login.
      if (sasl === null && channel.lastResponseMs === negotiatedAtMs) return
      // Send no ping while the connection is throttled, because the broker reads nothing from it.
      if (this.#ready?.channel === channel && this.#ready.throttleMs() === 0)
        idleCheck.beforeRequest(timeoutMs)
    }
    const channel: ClientChannel = new ClientChannel(connection, clock, {
      clientId,
      sendHighWaterBytes: SEND_HIGH_WATER_BYTES,
      unresponsiveMs: SILENCE_MS,
      onDrain: () => this.#notify(),
      afterIdle: connection.transport === 'in-process' ? undefined : { idleMs: IDLE_MS, run: afterIdle },
      onUnresponsive: () => {
        void idleCheck.onSilent()
        if (this.#ready?.channel === channel) this.onSilent()
      },
      onClose: (reason) => {
        login?.stop()
        this.#mayRequireSasl = channel.lastResponseMs === negotiatedAtMs
        if (this.#ready?.channel === channel) this.#lost(reason)
      },
    })
    const idleCheck = new IdleCheck(channel, {
      clock,
      signal,
      ping: (timeoutMs) =>
        channel.call('ApiVersions', this.#ready!.version('ApiVersions', firstVersion), SOFTWARE, {
          timeoutMs,
        }),
      probe: () => this.#probe(firstVersion),
    })
    try {
      const { versions, response } = await handshake(channel, firstVersion, connectTimeoutMs, signal)
      opening.hasResponse = true
      const ready = new ReadyLink(this, channel, versions, this.#ports, this.#config, mayBeTooOld(response))
      if (sasl !== null) {
        const version = ready.version('SaslAuthenticate')
        login = new SaslLogin(this.#ports, channel, { sasl, label, version, timeoutMs: connectTimeoutMs })
        await abortable(login.start(), this.#attempted(), signal)
        // Let requests retry with a new OAuth token after an authorization error. Two things are needed for that to
        // help. The application must supply a token function, so that the client can get a new token. And the broker
        // must be a Millrace broker, because other brokers do not take permissions from the token. Only Millrace serves
        // DrainBroker.
        if (
          sasl.mechanism === 'OAUTHBEARER' &&
          typeof sasl.token === 'function' &&
          ready.serves('DrainBroker')
        )
          ready.renewToken = login.renewNow.bind(login)
      } else if (this.#mayRequireSasl && versions.has(apis.SaslAuthenticate.key)) {
        await abortable(checkSaslNotRequired(channel, label, connectTimeoutMs), this.#attempted(), signal)
      }
      negotiatedAtMs = channel.lastResponseMs
      await this.#checkCluster(ready)
      if (this.#closing.signal.aborted) throw this.#closedError()
      // Check that the connection is still open. SCRAM verifies the broker's last response asynchronously, and the
      // connection may have closed meanwhile. `onClose` would not have reported the loss, because the connection is not
      // in `#ready` yet.
      if (channel.isClosed) throw new ChannelError('CHANNEL_CLOSED', 'the connection closed', false)
      return ready
    } catch (error) {
      channel.close('the handshake failed')
      throw error
    }
  }

  /**
   * Checks that the broker belongs to the client's cluster. The check costs one round trip for each connection except
   * the client's first.
   */
  async #checkCluster(ready: ReadyLink): Promise<void> {
    if ((this.owner?.clusterId() ?? null) === null) return
    const version = ready.version('Metadata')
    if (version < CLUSTER_ID_SINCE_VERSION) return
    const body = { topics: [], allowAutoTopicCreation: false }
    const options = { timeoutMs: this.#config.connectTimeoutMs, signal: this.#closing.signal }
    const response = await ready.channel.call('Metadata', version, body, options)
    checkClusterId(this.address, response, this.owner!.clusterId())
    ready.honourThrottle(response)
  }

  /**
   * Counts a response from the broker, and reports it to the owner. During the client's shutdown, `CloseTimer` takes a
   * rising count as a sign that the brokers are still reachable.
   */
  responded(): void {
    this.owner?.onResponse()
    this.#monitor.responseCount++
  }

  /** Converts the error of a failed request into a `ClientError`. */
  requestError(error: Error): Error {
    const { message } = error
    if (error instanceof EncodeError) return new ClientError('CLIENT_BAD_ARGUMENT', message, { cause: error })
    if (!(error instanceof ChannelError)) return error
    if (this.#closing.signal.aborted && !this.#isRetired && error.code === 'CHANNEL_CLOSED')
      return this.#closedError()
    switch (error.code) {
      case 'CHANNEL_CLOSED':
        return new ClientError('CLIENT_DISCONNECTED', message, { retriable: true, cause: error })
      case 'CHANNEL_TIMED_OUT':
        return new ClientError('CLIENT_TIMED_OUT', message, { retriable: true, cause: error })
      case 'CHANNEL_ABORTED':
        return new ClientError('CLIENT_ABORTED', message, { cause: error.cause })
      case 'CHANNEL_PROTOCOL_VIOLATED':
        return new ClientError('CLIENT_PROTOCOL_VIOLATED', message, { retriable: true, cause: error })
    }
  }

  #connectError(error: Error): Error {
    if (this.#closing.signal.aborted) return this.#closedError()
    if (error instanceof ClientError) return error
    // Report all TLS failures as NETWORK_TLS_FAILED. With TLS 1.3, a broker rejects a client certificate only after the
    // connection has opened, so the failure arrives as a closed connection.
    if (
      (error instanceof ChannelError || error instanceof NetworkError) &&
      error.code !== 'NETWORK_TLS_FAILED' &&
      (isTlsFailure(error.message) || this.#isCertificateRejected())
    )
      return this.#connectError(new NetworkError('NETWORK_TLS_FAILED', error.message))
    if (error instanceof NetworkError || error instanceof ChannelError) {
      const retriable = error.code !== 'NETWORK_BAD_ADDRESS' && error.code !== 'NETWORK_TLS_FAILED'
      return new ClientError('CLIENT_CANNOT_CONNECT', `${this.#attempted()}: ${reasonOf(error)}`, {
        retriable,
        cause: error,
      })
    }
    return error
  }

  /**
   * Whether the broker probably rejects the client's TLS certificate. A rejection looks like a dropped connection, so
   * two conditions must hold: `EARLY_CLOSES_MAX` connections in a row closed before their first response, and this
   * client has never connected to any broker. A client that has connected before assumes a network fault, and keeps
   * retrying.
   */
  #isCertificateRejected(): boolean {
    return this.#earlyCloseCount >= EARLY_CLOSES_MAX && this.#monitor.counters.connections.opened === 0
  }

  #closedError(): ClientError {
    if (this.#isRetired) {
      const message = `Cannot use the connection to ${this.address.label}: the client closed it to reconnect`
      return new ClientError('CLIENT_DISCONNECTED', message, { retriable: true })
    }
    return new ClientError(
      'CLIENT_CLOSED',
      `Cannot use the connection to ${this.address.label}: the client is closed`,
    )
  }

  #attempted(): string {
    return `Cannot connect to ${this.address.label}`
  }

  #lost(reason: string): void {
    if (this.#ready !== null) {
      this.#monitor.counters.connections.open--
      this.#monitor.emit('disconnect', { address: this.address.label, reason })
    }
    this.#ready = null
    this.#notify()
  }

  #notify(): void {
    for (const watcher of this.#watchers) watcher()
  }
}

/** An open connection whose API versions have been negotiated. */
export class ReadyLink {
  readonly channel: ClientChannel
  /**
   * Re-authenticates the connection with a new OAuth token. It is set only if a new token can grant new permissions:
   * the application supplies a token function, and the broker is a Millrace broker.
   *
   * @internal
   */
  renewToken: (() => Promise<void>) | null = null
  readonly #link: BrokerLink
  readonly #versions: ReadonlyMap<number, VersionRange>
  readonly #ports: ClientPorts
  readonly #config: ClientConfig
  readonly #lanes: CallLanes
  #mayBeTooOld: boolean
  #throttledUntilMs = 0

  constructor(
    link: BrokerLink,
    channel: ClientChannel,
    versions: ReadonlyMap<number, VersionRange>,
    ports: ClientPorts,
    config: ClientConfig,
    mayBeTooOld: boolean,
  ) {
    this.#mayBeTooOld = mayBeTooOld
    this.#lanes = new CallLanes(ports.clock)
    this.#link = link
    this.channel = channel
    this.#versions = versions
    this.#ports = ports
    this.#config = config
  }

  /** The remaining throttle time in ms, during which the client must send nothing on this connection (KIP-219). */
  throttleMs(): number {
    return Math.max(0, this.#throttledUntilMs - this.#ports.clock.monotonicMs())
  }

  /**
   * The highest version of an API that both the client and the broker support.
   *
   * @throws {ClientError} `CLIENT_UNSUPPORTED_BY_BROKER`.
   */
  version(api: ApiName, versionMax = Infinity): number {
    const { key, versions: ours } = apis[api]
    const theirs = this.#versions.get(key)
    const version = Math.min(ours.last, theirs?.last ?? -1, versionMax)
    if (version >= ours.first && version >= (theirs?.first ?? 0)) return version
    if (theirs === undefined && key >= OWN_API_KEY_MIN) {
      const message = `Cannot send ${api} to ${this.#link.address.label}: this feature needs Millrace, and the broker is Apache Kafka or another product`
      throw new ClientError('CLIENT_UNSUPPORTED_BY_BROKER', message)
    }
    const found = theirs === undefined ? 'none' : `${theirs.first} to ${theirs.last}`
    const expected = `${ours.first} to ${Math.min(ours.last, versionMax)}`
    throw new ClientError(
      'CLIENT_UNSUPPORTED_BY_BROKER',
      `Cannot send ${api} to ${this.#link.address.label}: the broker supports versions ${found}, expected ${expected}`,
    )
  }

  serves(api: ApiName): boolean {
    return this.#versions.has(apis[api].key)
  }

  /**
   * Rejects a Millrace cluster that is too old. The broker is asked again each time, because the cluster can be finalized while the
   * connection stays open.
   *
   * @throws {ClientError} `CLIENT_CLUSTER_TOO_OLD`, and as `request`.
   */
  async checkLevel(attempted: string, signal?: AbortSignal): Promise<void> {
    if (!this.#mayBeTooOld) return
    const response = await this.request('ApiVersions', SOFTWARE, { signal })
    checkClusterLevel(attempted, response)
    this.#mayBeTooOld = mayBeTooOld(response)
  }

  /** Like `BrokerLink.request`, but sends at once, without waiting for the throttle time. */
  request<A extends ApiName>(
    api: A,
    body: RequestInputOf<A>,
    options: RequestOptions = {},
  ): Promise<ResponseOf<A>> {
    if (options.connection === 'own' || isDirect(api)) return this.#send(api, body, options)
    const isApart = options.connection === 'second'
    return this.#lanes.run({
      api,
      timeoutMs: options.timeoutMs ?? this.#config.requestTimeoutMs,
      signal: options.signal,
      isApart,
      connectSecond: async () => {
        const second = (await this.#link.owner?.connectSecond(this.#link)) ?? null
        // A quota on reading records must not hold other calls.
        return isApart || second?.throttleMs() === 0 ? second : null
      },
      send: (second, timeoutMs) => (second ?? this).#send(api, body, { ...options, timeoutMs }),
    })
  }

  async #send<A extends ApiName>(
    api: A,
    body: RequestInputOf<A>,
    options: RequestOptions,
  ): Promise<ResponseOf<A>> {
    if (this.#mayBeTooOld && needsCurrentCluster(api))
      await this.checkLevel(`Cannot send ${api} to ${this.#link.address.label}`, options.signal)
    const version = this.version(api, options.versionMax)
    const timeoutMs = options.timeoutMs ?? this.#config.requestTimeoutMs
    try {
      const { expectedMs, signal } = options
      if (this.serves('ChangeKeys') && mayHaveTooManyItems(api, body)) checkRequestLimits(api, version, body)
      const response = await this.channel.call(api, version, body, { timeoutMs, expectedMs, signal })
      this.honourThrottle(response)
      if (
        this.renewToken === null ||
        !isRepeatableDenial(api, response) ||
        options.isDenialFinal?.(response as never) === true
      )
        return response
      await abortable(this.renewToken(), `Cannot send ${api}`, signal)
      // Retry through the link instead of this connection, because a token of another user needs a new connection.
      return await this.#link.request(api, body, { ...options, isDenialFinal: () => true, connection: 'own' })
    } catch (error) {
      // Check the request's size limits only after the connection has closed, because measuring text takes as long as encoding it.
      if (
        error instanceof ChannelError &&
        error.code === 'CHANNEL_CLOSED' &&
        error.wasSent &&
        this.serves('ChangeKeys')
      )
        checkRequestLimits(api, version, body)
      throw this.#link.requestError(toError(error))
    }
  }

  /**
   * Checks that the broker is alive. Call this method before sending a request that cannot be retried. If the
   * connection has had no response for `SILENCE_MS`, the method sends ApiVersions as a ping and awaits the response.
   *
   * @throws {ClientError} As `request`.
   */
  async prove(signal?: AbortSignal): Promise<void> {
    if (this.#ports.clock.monotonicMs() - this.channel.lastResponseMs < SILENCE_MS) return
    await this.request('ApiVersions', SOFTWARE, { signal })
  }

  /**
   * Records that the broker has responded (`BrokerLink.responded`), and starts the throttle time in the response, if
   * any. `request` does this itself. Code that sends on `channel` directly must call this method for each response.
   */
  honourThrottle(answer: object): void {
    this.#link.responded()
    const throttleMs = 'throttleTimeMs' in answer ? Number(answer.throttleTimeMs) : 0
    if (throttleMs > 0) this.#throttledUntilMs = this.#ports.clock.monotonicMs() + throttleMs
    if (this.#throttledUntilMs > 0 && this.channel.inFlight === 0) this.#watchThrottle()
  }

  /**
   * Ends a long throttle as soon as the broker does, because its quota may be raised or removed. A Millrace broker responds to a
   * ping only when the throttle has ended. A lost connection ends it too, because the next one reports its own.
   */
  #watchThrottle(): void {
    const untilMs = this.#throttledUntilMs
    const expectedMs = this.throttleMs()
    if (expectedMs === 0) this.#throttledUntilMs = 0
    if (expectedMs <= SHORT_THROTTLE_MS || !this.serves('ChangeKeys')) return
    const timeoutMs = expectedMs + this.#config.requestTimeoutMs
    const end = (): void => {
      if (this.#throttledUntilMs !== untilMs) return
      this.#throttledUntilMs = 0
      this.#link.throttleEnded()
    }
    this.channel
      .call('ApiVersions', this.version('ApiVersions'), SOFTWARE, { timeoutMs, expectedMs })
      .then(end, end)
  }
}

interface VersionRange {
  readonly first: number
  readonly last: number
}

/**
 * Sends ApiVersions and returns the response, with its version ranges by API key. It starts with `firstVersion`, and retries with
 * a lower version after UNSUPPORTED_VERSION.
 */
async function handshake(
  channel: ClientChannel,
  firstVersion: number,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<{ versions: ReadonlyMap<number, VersionRange>; response: ResponseOf<'ApiVersions'> }> {
  const { key, versions } = apis.ApiVersions
  let version = firstVersion
  for (let attempt = 1; ; attempt++) {
    const response = await channel.call('ApiVersions', version, SOFTWARE, { timeoutMs, signal })
    const ranges = new Map<number, VersionRange>()
    for (const { apiKey, minVersion, maxVersion } of response.apiKeys) {
      ranges.set(apiKey, { first: minVersion, last: maxVersion })
    }
    const own = ranges.get(key)
    // After a fallback, limit later ApiVersions requests, such as pings, to version 3. A fallback means that the server
    // reset a connection that began with the latest version, so `firstVersion` is an older one. The server may reset
    // the connection again at the latest version, even if it lists that version as supported. Version 3 is enough,
    // because its response includes the broker's features.
    if (own !== undefined && firstVersion < versions.last)
      ranges.set(key, { ...own, last: Math.min(own.last, FALLBACK_VERSIONS[0]) })
    if (response.errorCode === 0) return { versions: ranges, response }
    const attempted = `Cannot negotiate API versions with ${channel.remote}`
    if (response.errorCode !== UNSUPPORTED_VERSION || attempt === HANDSHAKE_ATTEMPTS_MAX || version === 0) {
      throw brokerError(attempted, response.errorCode)
    }
    const offered = ranges.get(key)?.last ?? 0
    version = offered < version ? Math.max(0, offered) : 0
  }
}

/** Returns the error's message without its prefix: "Cannot connect: timed out" becomes "timed out". */
function reasonOf(error: Error): string {
  const colon = error.message.indexOf(': ')
  return colon < 0 ? error.message : error.message.slice(colon + 2)
}
