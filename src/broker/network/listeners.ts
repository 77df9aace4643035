/**
 * Opens the broker's configured listeners and gives each connection a channel.
 *
 * Listeners are opened before the broker serves requests, because an automatically chosen port must be known before the broker
 * registers. Connections that arrive before `serve` is called wait unread.
 */
import { assert } from '../../base/assert.ts'
import { Turns } from '../../base/turns.ts'
import type { ReadConsoleFile } from '../../env/console-files.ts'
import {
  NetworkError,
  type Clock,
  type Connection,
  type HttpRequest,
  type HttpResponse,
  type Listener,
  type Logger,
  type Network,
} from '../../env/index.ts'
import type { BrokerImage } from '../../metadata/cluster-image.ts'
import type { ConnectionLimits } from '../../metadata/config-limits.ts'
import type { SecurityImage } from '../../metadata/security-image.ts'
import { ByteBudget } from '../../rpc/byte-budget.ts'
import { HELD_BYTES_MAX, ServerChannel, type Exchange, type OverlapKind } from '../../rpc/server-channel.ts'
import { AuditLog } from '../../security/audit.ts'
import { ANONYMOUS, principalText, type Principal } from '../../security/principal.ts'
import { Authenticator, type AuthenticatorPorts } from '../authentication/authenticator.ts'
import type { UserCredentials } from '../authentication/credential-store.ts'
import { authenticateHttp } from '../authentication/http-authentication.ts'
import { PasswordQueue } from '../authentication/password-queue.ts'
import { Revocations } from '../authentication/revocations.ts'
import { SaslGate } from '../authentication/sasl-gate.ts'
import { isAdvertisedHost, isConsoleOrigin } from './console-origin.ts'
import { respondWithConsole } from './console-page.ts'
import { restrictedUser } from '../authorization/restricted-user.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { publishesOnlyGateway } from '../config/gateway-settings.ts'
import { acceptsAnyNode, lacksClusterSecret } from '../config/security-checks.ts'
import type { Certificates } from './certificates.ts'
import { clientHostOf, type ClientAddress } from '../config/client-addresses.ts'
import { ConnectionQuota } from './connection-quota.ts'
import { HttpGate } from './http-gate.ts'
import { isOnControllerListener } from './controller-listener.ts'
import {
  formatListenerSpec,
  portProtocols,
  usesSasl,
  usesTls,
  isEveryAddress,
  type ListenerSpec,
  type BoundListener,
} from '../config/listener-spec.ts'
import { AddressQuotas } from '../quotas/address-quotas.ts'
import { CONNECTION_RATE } from '../../security/quota.ts'

export interface ListenersOptions {
  readonly config: BrokerConfig
  /** @param principal - Null if the listener uses SASL and the request has no valid credentials. */
  readonly http: (request: HttpRequest, principal: Principal | null) => HttpResponse | Promise<HttpResponse>
  /** Whether a service handles the path. Controller listeners do not serve such paths. */
  readonly isServicePath?: (path: string) => boolean
  /** Handles a request for a service that checks origins and credentials itself. Returns undefined for any other path. */
  readonly gatedHttp?: (request: HttpRequest, gate: HttpGate) => Promise<HttpResponse> | undefined
  readonly overlapOf: (frame: Uint8Array) => OverlapKind | null
  /** @internal */
  readonly isReadOnly?: (frame: Uint8Array) => boolean
  /** @internal */
  readonly outlivesConnection?: (frames: readonly Uint8Array[]) => readonly boolean[]
  /** A user's SCRAM credentials in the current metadata. */
  readonly findCredentials: (user: string) => UserCredentials | undefined
  /** @internal */
  readonly allowsBootstrapUsers?: () => boolean
  /** Reads a file of the web console. If omitted, the console is not served. */
  readonly readConsoleFile?: ReadConsoleFile | undefined
  /** The registered brokers, whose console pages may connect. */
  readonly brokers?: () => Iterable<BrokerImage>
  /** Required for TLS listeners. Opened and closed with the listeners. */
  readonly certificates?: Certificates
  /** Accepts connections from other nodes, even before `serve` is called. If omitted, no node can connect. */
  readonly onPeer?: (connection: Connection) => void
}

/** Receives the requests of clients. @param clientHost - See `RequestContext.clientHost`. */
export type RequestSink = (
  exchange: Exchange,
  listenerName: string,
  clientHost: string,
  principal: Principal,
) => void

const PROBE_PATHS: readonly string[] = ['/healthz', '/readyz', '/syncz']

/**
 * How long HTTP requests may be started within one event-loop turn, in ms. Most are writes, which share a batch if they start in
 * the same turn.
 */
const HTTP_SLICE_MS = 4

const MISDIRECTED: HttpResponse = {
  status: 421,
  headers: { 'content-type': 'text/plain; charset=utf-8' },
  body: 'Cannot serve a browser under this host name: add it to websocket.hosts\n',
}

const NOT_PUBLISHED: HttpResponse = {
  status: 403,
  headers: { 'content-type': 'text/plain; charset=utf-8' },
  body: 'Cannot serve this through a proxy: without logins, only the listed topics of the HTTP gateway are published. Set up logins, or set websocket.advertised.address to publish everything\n',
}

export class Listeners {
  readonly #logger: Logger
  readonly #options: ListenersOptions
  readonly #listeners: { readonly bound: BoundListener; readonly listener: Listener }[] = []
  readonly #channels = new Set<ServerChannel>()
  readonly #gates = new Set<SaslGate>()
  readonly #audit: AuditLog
  readonly #turns: Turns
  readonly #heldBudget = new ByteBudget(HELD_BYTES_MAX)
  readonly #revocations: Revocations
  /** The authenticator of each SASL listener, by listener name. */
  readonly #authenticators = new Map<string, Authenticator>()
  readonly requestBudget: ByteBudget
  /** See `ServerChannelOptions.writeBudget`. */
  readonly writeBudget: ByteBudget
  readonly responseBudget: ByteBudget
  /** The current connection limits. A change applies only to connections that are accepted afterwards. */
  connectionLimits: ConnectionLimits
  /** @internal */
  readonly addressQuotas: AddressQuotas
  #sink: RequestSink | null = null
  /** The open connections that were accepted before `serve` was called, each with its listener. */
  readonly #early = new Map<Connection, { readonly spec: ListenerSpec; readonly quota: ConnectionQuota }>()
  #isClosing = false

  /**
   * Opens all configured listeners, or none.
   *
   * @throws {NetworkError} As `Network.listen`; the message names the listener and says what to do.
   */
  static async open(
    ports: AuthenticatorPorts & { readonly network: Network },
    options: ListenersOptions,
  ): Promise<Listeners> {
    const listeners = new Listeners(ports, options)
    try {
      await options.certificates?.open()
      const shared = {
        audit: listeners.#audit,
        queue: new PasswordQueue(ports.clock, options.config.failedLoginsPerSecondMax),
        findStored: options.findCredentials,
        allowsBootstrapUsers: options.allowsBootstrapUsers,
        revocations: listeners.#revocations,
      }
      for (const { name } of options.config.listeners.filter(usesSasl))
        listeners.#authenticators.set(name, await Authenticator.create(ports, options.config, name, shared))
      for (const spec of options.config.listeners) await listeners.#listen(ports.network, ports.clock, spec)
    } catch (error) {
      await listeners.close()
      throw error
    }
    return listeners
  }

  private constructor(ports: AuthenticatorPorts, options: ListenersOptions) {
    this.#logger = ports.logger
    this.#audit = new AuditLog(ports)
    this.#turns = Turns.of(ports.clock)
    this.#revocations = new Revocations(ports.clock)
    this.#options = options
    this.addressQuotas = new AddressQuotas(ports.clock, options.config)
    this.requestBudget = new ByteBudget(options.config.requestBytesMax)
    this.writeBudget = new ByteBudget(options.config.requestBytesMax)
    this.connectionLimits = options.config
    this.responseBudget = new ByteBudget(options.config.responseBytesMax)
  }

  get bound(): readonly BoundListener[] {
    return this.#listeners.map(({ bound }) => bound)
  }

  /** @internal */
  get certificates(): Certificates | undefined {
    return this.#options.certificates
  }

  /** The TLS metrics, in Prometheus' text format. */
  metrics(): string {
    return this.#options.certificates?.metrics() ?? ''
  }

  get connectionCount(): number {
    return this.#channels.size
  }

  /** Rejects revoked tokens and deleted users from now on, and ends their sessions. */
  applySecurity(image: SecurityImage): void {
    if (this.#revocations.apply(image)) for (const gate of [...this.#gates]) gate.endIfRevoked()
  }

  /** Starts to pass requests to `sink`, including those of connections that were accepted earlier. */
  serve(sink: RequestSink): void {
    this.#sink = sink
    for (const [connection, { spec, quota }] of this.#early) {
      this.#open(connection, spec, quota)
      connection.resume()
    }
    this.#early.clear()
  }

  /**
   * Stops accepting connections, completes the requests in progress and closes every connection. Connections
   * that do not close in time are aborted.
   */
  async close(): Promise<void> {
    this.#isClosing = true
    this.#options.certificates?.close()
    await Promise.all(this.#listeners.map(({ listener }) => listener.close()))
    for (const connection of this.#early.keys()) connection.close()
    this.#early.clear()
    const gone = new Promise<void>((resolve) => (this.#allGone = resolve))
    for (const channel of [...this.#channels]) channel.closeWhenIdle()
    if (this.#channels.size > 0) await gone
    this.#audit.flush()
  }

  /** Aborts every connection that is still open. */
  cut(reason: string): void {
    for (const channel of [...this.#channels]) channel.close(reason)
  }

  #allGone: () => void = () => undefined

  async #listen(network: Network, clock: Clock, spec: ListenerSpec): Promise<void> {
    const { config, certificates } = this.#options
    const tls = certificates?.forListener(spec.name)
    assert(tls !== undefined || !usesTls(spec), 'A TLS listener must have a certificate')
    const takesPeers = this.#options.onPeer !== undefined && !lacksClusterSecret(config)
    const quota = new ConnectionQuota(clock, () => this.connectionLimits, takesPeers)
    try {
      const listener = await network.listen(
        {
          host: spec.host,
          port: spec.port,
          addsIpv6Loopback: addsIpv6Loopback(config, spec),
          protocols: portProtocols[isOnControllerListener(config, spec.name) ? 'any' : spec.protocol],
          limits: config,
          keepsUnusedConnections:
            !usesTls(spec) &&
            !usesSasl(spec) &&
            spec.isController !== true &&
            !config.given.has('connection.handshake.timeout.ms'),
          httpIdleMs: config.httpIdleMs,
          socketLimits: (address) => quota.socketLimits(address),
          reservedConnections: quota.reserve,
          requestMemory: this.writeBudget,
          tls,
          http: (request) => this.#respondToHttp(spec, quota, request),
          origins: config.given.has('websocket.origins') ? config.origins : [],
          loopbackOrigins: config.origins,
          isOwnOrigin: (origin, host) => this.#isConsoleOrigin(spec, origin, host),
          takesPeers,
          refusesProxiedClients: publishesOnlyGateway(config, spec),
          refusesProxiedPeers: publishesOnlyGateway(config, spec) && acceptsAnyNode(config),
          hosts: [
            ...config.webSocketHosts,
            ...config.advertisedListeners.map(({ host }) => host),
            ...(config.webSocketAddress === null ? [] : [config.webSocketAddress.host]),
          ],
          path: config.webSocketPath,
        },
        (connection) => this.#accept(connection, spec, quota),
      )
      const advertised = config.advertisedListeners.find(({ name }) => name === spec.name)
      const bound: BoundListener = {
        name: spec.name,
        ...(spec.securityProtocol !== undefined && { securityProtocol: spec.securityProtocol }),
        host: listener.host,
        port: listener.port,
        advertisedHost: advertised?.host ?? reachableHost(spec.host),
        // An advertised port of 0 stands for the port that was bound.
        advertisedPort: advertised === undefined || advertised.port === 0 ? listener.port : advertised.port,
        ...(listener.isIpv6LoopbackTaken === true && { isIpv6LoopbackTaken: true }),
      }
      this.#listeners.push({ bound, listener })
      if (advertised === undefined && isEveryAddress(spec.host))
        this.#logger.warn(
          'The listener advertises localhost, which remote clients cannot reach; set advertised.listeners to the address that they use',
          { event: 'network.localhost_advertised', listener: spec.name },
        )
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error
      const reason = error.message.replace(/^Cannot listen on \S+: /, '')
      const message = `Cannot listen on ${formatListenerSpec(spec)}: ${reason}`
      throw new NetworkError(error.code, message, { cause: error })
    }
  }

  async #respondToHttp(
    spec: ListenerSpec,
    quota: ConnectionQuota,
    request: HttpRequest,
  ): Promise<HttpResponse> {
    const { config, http, gatedHttp } = this.#options
    const turn = PROBE_PATHS.includes(request.path)
      ? undefined
      : this.#turns.next(`HTTP ${request.method}`, HTTP_SLICE_MS)
    if (turn !== undefined) await turn
    const tlsUser = this.#tlsUserOf(spec, request)
    if (tlsUser === undefined) return { status: 403, headers: {}, body: '' }
    const authenticator = this.#authenticators.get(spec.name)
    const host = clientHostOf(request.remote ?? '').slice(1)
    if (spec.isController !== true) {
      const listener = { name: spec.name, config, authenticator, quota, addressQuotas: this.addressQuotas }
      const gated = gatedHttp?.(request, new HttpGate(listener, host, principalOf(tlsUser)))
      if (gated !== undefined) return gated
    }
    if (request.isProxied === true && publishesOnlyGateway(config, spec))
      return PROBE_PATHS.includes(request.path) ? http(request, null) : NOT_PUBLISHED
    // Let a health probe through even if it seems to come from a foreign page, because uptime monitors look like browsers.
    // Without a principal, a probe returns only its status.
    if (authenticator === undefined && request.isFromForeignPage === true)
      return PROBE_PATHS.includes(request.path) ? http(request, null) : MISDIRECTED
    const page = await this.#respondWithConsole(spec, request)
    if (page !== null) return page
    if (spec.isController === true && this.#options.isServicePath?.(request.path) === true)
      return { status: 404, headers: {}, body: '' }
    if (authenticator === undefined) return http(request, principalOf(tlsUser))
    // Try the request without credentials first, so that a password is hashed only if it can change the response: for metrics,
    // the registry, or the reasons of a failed probe.
    const anonymous = await http(request, null)
    // Do not authenticate before the broker serves: until its metadata is current, it would accept a password that has been replaced.
    if (this.#sink === null || (anonymous.status !== 401 && anonymous.status !== 503)) return anonymous
    const login = await authenticateHttp(authenticator, request.headers.get('authorization'), host)
    if (login === 'unavailable')
      return { status: 503, headers: {}, body: 'Cannot check the credentials at the moment; retry later\n' }
    const response = await http(request, login?.principal ?? null)
    if (login?.principal.scope === undefined || response.keepsAlive !== true) return response
    const { whenClosed } = request
    return { ...response, keepsAlive: whenClosed !== undefined && quota.keepVisitor(host, whenClosed()) }
  }

  async #respondWithConsole(spec: ListenerSpec, request: HttpRequest): Promise<HttpResponse | null> {
    const { config, readConsoleFile } = this.#options
    if (config.consoleMode === 'off' || spec.isController === true || readConsoleFile === undefined)
      return null
    const settings = {
      isReadOnly: config.consoleMode === 'read-only',
      webSocketPath: config.webSocketPath,
      isAdvertised: isAdvertisedHost(request.headers.get('host') ?? '', this.#advertisedAddresses(spec)),
      mechanisms: [...(this.#authenticators.get(spec.name)?.mechanisms.keys() ?? [])],
    }
    return respondWithConsole(request, settings, readConsoleFile)
  }

  #isConsoleOrigin(spec: ListenerSpec, origin: string, host: string): boolean {
    if (this.#options.config.consoleMode === 'off') return false
    return isConsoleOrigin(origin, {
      usesTls: usesTls(spec),
      host,
      advertised: this.#advertisedAddresses(spec),
    })
  }

  /** The addresses that all brokers advertise for this listener. */
  #advertisedAddresses(spec: ListenerSpec): ClientAddress[] {
    const { config, brokers } = this.#options
    const advertised = [...(brokers?.() ?? [])]
      .flatMap(({ listeners }) => listeners)
      .filter(({ name }) => name === spec.name)
    return config.webSocketAddress === null ? advertised : [...advertised, config.webSocketAddress]
  }

  #accept(connection: Connection, spec: ListenerSpec, quota: ConnectionQuota): void {
    if (this.#isClosing) {
      connection.close() // The connection was being accepted when the listener closed.
      return
    }
    if (connection.subprotocol === 'millrace-peer') {
      this.#options.onPeer?.(connection)
      return
    }
    // A controller listener never accepts WebSocket clients, which keeps web pages out.
    const mayAdminister = this.#options.config.servesControllerClients && connection.transport !== 'websocket'
    if (spec.isController === true && !mayAdminister) {
      connection.close('a controller listener accepts no clients')
      return
    }
    if (this.#sink !== null) {
      this.#open(connection, spec, quota)
      return
    }
    connection.pause()
    this.#early.set(connection, { spec, quota })
    // Forget a connection that closes before `serve` is called. It reports its close only once, so a channel created from it
    // later would miss the event, and `close` would wait for that channel forever.
    connection.onClose = () => this.#early.delete(connection)
  }

  /** As `Certificates.userOf`. On a SASL listener the certificate does not name the user. */
  #tlsUserOf(spec: ListenerSpec, { tls }: Pick<Connection, 'tls'>): string | null | undefined {
    if (spec.securityProtocol !== 'SSL') return null
    const user = this.#options.certificates!.userOf(spec.name, tls)
    if (user === undefined)
      this.#logger.info(
        'Cannot authenticate a client: its certificate matches no rule in ssl.principal.mapping.rules',
        { event: 'tls.subject_unmapped', listener: spec.name, subject: tls?.subject ?? '' },
      )
    return user
  }

  #open(connection: Connection, spec: ListenerSpec, quota: ConnectionQuota): void {
    const { config } = this.#options
    const tlsUser = this.#tlsUserOf(spec, connection)
    if (tlsUser === undefined) {
      connection.close('authentication failed')
      return
    }
    const clientHost = clientHostOf(connection.remote)
    const address = clientHost.slice(1)
    const visitorLimit = quota.findVisitorLimit(address)
    const limit = this.addressQuotas.admit(address) ? quota.admit(address) : CONNECTION_RATE
    if (limit !== null) {
      this.#logger.debug('Cannot accept a connection: limit reached', {
        event: 'broker.connection_limit_reached',
        remote: connection.remote,
        limit,
      })
      connection.close(`${limit} reached`)
      return
    }
    const tlsPrincipal = principalOf(tlsUser)
    if (tlsUser !== null)
      this.#audit.write('login', {
        principal: principalText(tlsPrincipal),
        host: address,
        mechanism: 'SSL',
      })
    const dispatch = (exchange: Exchange, principal: Principal): void =>
      this.#sink?.(exchange, spec.name, clientHost, principal)
    let countedUser: string | null = null
    const admit = (principal: Principal): boolean => {
      const user = restrictedUser(config, principal)
      if (user === null || countedUser !== null) return true
      if (!quota.admitUser(user, config.userConnectionsMax)) return false
      countedUser = user
      return true
    }
    let isVisitor = false
    const admitVisitor = (): string | null => {
      isVisitor = visitorLimit === null
      if (isVisitor) quota.addVisitor(address)
      return visitorLimit
    }
    connection.reuseBuffers?.()
    const channel: ServerChannel = new ServerChannel(connection, {
      inFlightMax: config.inFlightMax,
      sendHighWaterBytes: config.sendHighWaterBytes,
      requestBudget: this.requestBudget,
      writeBudget: this.writeBudget,
      heldBudget: this.#heldBudget,
      responseBudget: this.responseBudget,
      overlapOf: this.#options.overlapOf,
      outlivesConnection: this.#options.outlivesConnection,
      turns: this.#turns,
      isReadOnly: this.#options.isReadOnly,
      isNearConnectionLimit: () => quota.isNearLimit(address, countedUser, config.userConnectionsMax),
      onRequest: (exchange) =>
        gate === undefined ? dispatch(exchange, tlsPrincipal) : gate.receive(exchange),
      onClose: (reason) => {
        gate?.closed()
        if (gate !== undefined) this.#gates.delete(gate)
        this.#channels.delete(channel)
        quota.release(address, countedUser, isVisitor)
        this.#logger.debug('Connection closed', {
          event: 'network.connection_closed',
          remote: connection.remote,
          reason,
        })
        if (this.#channels.size === 0) this.#allGone()
      },
    })
    const authenticator = this.#authenticators.get(spec.name)
    const gate =
      authenticator &&
      new SaslGate(authenticator, channel, {
        host: address,
        messageBytesMax: config.messageBytesMax,
        admit,
        admitVisitor,
        dispatch,
      })
    this.#channels.add(channel)
    if (gate !== undefined) {
      this.#gates.add(gate)
      return
    }
    if (tlsUser !== null && !admit(tlsPrincipal)) {
      const reason = 'max.connections.per.user reached'
      this.#audit.write('login_failed', {
        principal: principalText(tlsPrincipal),
        host: address,
        mechanism: 'SSL',
        reason,
      })
      channel.close(reason)
    }
  }
}

function principalOf(tlsUser: string | null): Principal {
  return tlsUser === null ? ANONYMOUS : { name: tlsUser }
}

/**
 * Whether the listener also binds `::1`. A controller listener does not, because nodes use its exact address. Nor does a listener
 * that shares its port with another, which may itself be bound to `::1`.
 */
function addsIpv6Loopback(config: BrokerConfig, spec: ListenerSpec): boolean {
  const sharesPort =
    spec.port !== 0 && config.listeners.some((each) => each !== spec && each.port === spec.port)
  return config.addsIpv6Loopback && spec.host === '127.0.0.1' && spec.isController !== true && !sharesPort
}

/** Replaces a wildcard address, which clients cannot connect to, with `localhost`. */
function reachableHost(host: string): string {
  return isEveryAddress(host) ? 'localhost' : host
}
