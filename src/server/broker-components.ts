/**
 * Constructs the components of a node and connects them to each other. `Broker` decides when they start and stop.
 */
import { BufferPool } from '../base/buffer-pool.ts'
import { Calls } from '../broker/calls/calls.ts'
import { LATEST, listOffsets, PROBE, SAMPLE_OFFSETS } from '../broker/calls/leader-offsets.ts'
import { AppendChecks } from '../broker/produce/append-checks.ts'
import { configuredPasswords, guardedSuperUsers } from '../broker/authentication/configured-users.ts'
import { cryptographyOf } from '../env/crypto.ts'
import { Controller } from '../controller/controller.ts'
import { NOT_PROBED, type Reach } from '../controller/unreachable-leaders.ts'
import type { Env } from '../env/index.ts'
import type { LogManager } from '../log/manager/log-manager.ts'
import { isDeviceFailure } from '../log/fs/atomic-file.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { errorByCode, errorCode } from '../protocol/errors.ts'
import { runtimeConfigOf, type RuntimeConfig } from '../metadata/config-runtime.ts'
import { BROKER_RESOURCE, liveBrokers } from '../metadata/cluster-image.ts'
import type { ImageDelta } from '../metadata/image-delta.ts'
import { connectionLimitsOf } from '../metadata/config-limits.ts'
import type { RaftQuorum } from '../raft/raft-quorum.ts'
import type { Peers } from '../rpc/peers.ts'
import { Authorizer } from '../broker/authorization/authorizer.ts'
import { ClientQuotas } from '../broker/quotas/client-quotas.ts'
import type { BrokerConfig } from '../broker/config/broker-config.ts'
import { ControllerGateway } from '../broker/cluster/controller-gateway.ts'
import { measureDisk } from '../broker/calls/disk-usage.ts'
import { keepAddressesVerified } from '../broker/cluster/address-checks.ts'
import { connectEarlyFailover } from '../broker/cluster/early-failover.ts'
import { keepConnectedToLeader, resignWhenUnreachable } from '../broker/cluster/unreachable-controller.ts'
import type { FeatureSupport } from '../broker/cluster/feature-support.ts'
import type { BrokerObserver } from '../broker/broker-view.ts'
import type { DiskWatchdog } from '../broker/disk/disk-watchdog.ts'
import type { Faults } from '../broker/faults.ts'
import { ClientLimits } from '../broker/limits/client-limits.ts'
import type { Listeners } from '../broker/network/listeners.ts'
import { localController } from '../broker/cluster/local-controller.ts'
import { toLogConfig } from '../broker/config/log-settings.ts'
import { Membership } from '../broker/cluster/membership.ts'
import { MetadataFollower } from '../broker/cluster/metadata-follower.ts'
import { syncMetadata } from '../broker/cluster/sync-metadata.ts'
import type { BrokerCounters } from '../broker/http/metrics.ts'
import { ScrapeSampler } from '../broker/http/scrape-sampler.ts'
import { findLeaderEpochEnd } from '../broker/calls/leader-epoch-end.ts'
import { PartitionRegistry } from '../broker/partitions/partition-registry.ts'
import { PartitionMaintenance } from '../broker/partitions/partition-maintenance.ts'
import { producerIdBase } from '../metadata/producer-id-base.ts'
import { ProducerIdSource } from '../broker/cluster/producer-id-source.ts'
import { registrationOf } from '../broker/cluster/registration.ts'
import { awaitsCommitPoints } from '../broker/partitions/replica-reports.ts'
import { ReplicationLinks } from '../broker/partitions/replication-links.ts'
import { RequestDispatcher } from '../broker/dispatch/request-dispatcher.ts'
import { forwardingBetween } from '../broker/forwarding/request-forwarding.ts'
import type { BrokerServices } from '../broker/services.ts'
import { AppendOrder } from '../broker/produce/append-order.ts'
import { ValidationScheduler } from '../broker/produce/validation-scheduler.ts'
import { KeyConditions } from '../broker/produce/key-conditions.ts'
import { SERVICES } from './services.ts'
import type { NodeParts, Service } from '../broker/service.ts'
import type { ServicePorts } from '../broker/service-ports.ts'
import { controllerAddresses } from '../broker/network/controller-listener.ts'

/** Timeout of this broker's own requests to the controller, in ms. */
const CONTROLLER_MS = 5000

/** The resources that a node opens before its components are constructed. */
export interface BrokerResources {
  readonly logs: LogManager
  readonly disk: DiskWatchdog
  readonly observer: BrokerObserver | undefined
  readonly listeners: Listeners
  readonly counters: BrokerCounters
  readonly quorum: RaftQuorum
  readonly features: FeatureSupport
  /** Null for a standalone broker. */
  readonly peers: Peers | null
  /** Whether the cluster's brokers share this process. */
  readonly isInProcess: boolean
}

export class BrokerComponents {
  readonly authorizer: Authorizer
  readonly controller: Controller
  readonly gateway: ControllerGateway
  readonly membership: Membership
  readonly replication: ReplicationLinks
  readonly partitions: PartitionRegistry
  readonly follower: MetadataFollower
  readonly partitionMaintenance: PartitionMaintenance
  readonly scrapeSampler: ScrapeSampler
  readonly services: readonly Service<object>[]
  /** The components that all services provide. The node itself uses only those in `ServicePorts`. */
  readonly parts: ServicePorts
  /** Null until `createDispatcher`. */
  limits: ClientLimits | null = null
  readonly #producerIds = new ProducerIdSource(
    () => this.#reserveProducerIds(),
    () => producerIdBase(this.follower.image, this.#resources.logs.clusterId),
  )
  /** The settings that can change at run time, as of the last applied metadata. */
  #runtime: RuntimeConfig
  readonly #stopConnecting: () => void = () => undefined
  readonly #stopVerifying: () => void = () => undefined
  readonly #quotas: ClientQuotas
  readonly #calls: Calls
  /** Null until `createDispatcher`. */
  #handlerServices: BrokerServices | null = null
  readonly #env: Env
  readonly #config: BrokerConfig
  readonly #resources: BrokerResources
  readonly #fail: (error: Error) => void

  /** @param fail - Called when a component cannot continue; it must stop the broker. */
  constructor(env: Env, config: BrokerConfig, resources: BrokerResources, fail: (error: Error) => void) {
    const { logs, disk, quorum, peers, features, observer } = resources
    this.#env = env
    this.#config = config
    this.#resources = resources
    this.#fail = fail
    this.authorizer = new Authorizer(env, config, () => this.follower.image)
    this.#runtime = config
    const internalTopics = SERVICES.definitions.flatMap(({ topic }) => topic?.(config) ?? [])
    this.controller = new Controller(env, quorum, {
      nodeId: config.nodeId,
      cluster: config,
      isCaseInsensitive: logs.isCaseInsensitive,
      staticEntries: config.given,
      hasKafkaDefaults: config.hasKafkaDefaults,
      nodes: () => features.nodes(),
      startsProducerIdsAtRandom: config.startsProducerIdsAtRandom,
      internalTopicGoal: (name) =>
        internalTopics.find((spec) => spec.name === name) ?? { replicationFactor: 3 },
    })
    this.controller.onFailed = fail
    this.gateway = new ControllerGateway(env, {
      nodeId: config.nodeId,
      leaderId: () => this.controller.leaderId,
      local: localController({
        cryptography: cryptographyOf(env),
        superUsers: guardedSuperUsers(config),
        findPasswords: (user) => configuredPasswords(config, user),
        clock: env.clock,
        clusterId: logs.clusterId,
        sessionTimeoutMs: config.brokerSessionTimeoutMs,
        controller: this.controller,
        quorum,
        remote: () => this.parts.remote,
        metadataInEffect: (withLogs) => this.metadataInEffect(withLogs),
      }),
      control: (nodeId) => peers!.channel(nodeId, 'control'),
      admin: (nodeId) => peers!.channel(nodeId, 'admin'),
    })
    this.membership = new Membership(env, this.gateway, {
      registration: registrationOf(config, logs, resources.listeners.bound, env.random, features.own),
      previousBrokerEpoch: logs.cleanBrokerEpoch,
      logs: {
        areLogsVerified: logs.matchesCleanShutdown,
        missingLogs: [...logs.quarantined].flatMap(([name, { code }]) => (code === 'LOG_GONE' ? name : [])),
      },
      isAlone: peers === null,
      heartbeatMs: config.brokerHeartbeatIntervalMs,
      sessionMs: config.brokerSessionTimeoutMs,
      controllerEpoch: () => quorum.leaderEpoch,
      metadataEndOffset: () => this.follower.image.endOffset,
      openedEndOffset: () => this.follower.endOffset,
      disk: () => disk.condition,
      reach: () => this.#reach,
      hasHeirs: () => liveBrokers(this.follower.image).some(({ id }) => id !== config.nodeId),
      awaitsCommitPoints: () => awaitsCommitPoints(this.partitions),
      onReplaced: fail,
      onFenced: () => this.#disconnectIfWithdrawn(),
    })
    if (peers !== null) {
      connectEarlyFailover(peers.exits, quorum, this.controller, this.membership)
      const parts = { quorum, peers, controller: this.controller, sessionMs: config.brokerSessionTimeoutMs }
      resignWhenUnreachable(env, parts)
      if (config.isDedicatedController === true)
        this.#stopConnecting = keepConnectedToLeader(env.clock, parts)
      if (env.network.resolvesNames === true)
        this.#stopVerifying = keepAddressesVerified(env.clock, {
          nodeId: config.nodeId,
          peers,
          image: () => this.controller.image,
          voterIds: () => quorum.describe().voters.map(({ id }) => id),
          needsBrokers: config.isDedicatedController !== true,
        })
    }
    const calls = (this.#calls = new Calls({
      clock: env.clock,
      config,
      image: () => this.follower.image,
      peers,
      declared: SERVICES.calls,
      apis: SERVICES.apis,
      services: () => this.#handlerServices,
    }))
    this.controller.measureDisk = (brokerId) => measureDisk(calls, brokerId)
    this.replication = new ReplicationLinks(env, {
      config,
      image: () => this.follower.image,
      partitions: () => this.partitions,
      brokerEpoch: () => this.membership.brokerEpoch,
      controller: this.gateway,
      peers,
      probe: async (brokerId) =>
        typeof (await calls.toNode(brokerId, PROBE, { replicaId: config.nodeId, topics: [] })) !== 'string',
      membership: this.membership,
    })
    this.partitions = new PartitionRegistry(env, {
      nodeId: config.nodeId,
      logs,
      staticEntries: config.given,
      toLogConfig: (topic) => toLogConfig(topic, this.#runtime),
      onEpochSpent: () => this.partitionMaintenance.epochSpent(),
      onReplicaFailed: () => this.partitionMaintenance.reportSoon(),
      onLeaderless: () => this.partitionMaintenance.reportSoon(),
      hasLease: () => this.membership.hasLease,
      syncMetadata: () => syncMetadata(this.gateway, this.follower),
      onHighWatermark: observer?.onHighWatermark,
      remote: () => this.parts.remote.port,
      onRemoteLogChanged: (partition) => this.parts.remote.onRemoteLogChanged(partition),
      ...(peers === null ? {} : { cluster: this.replication }),
    })
    this.follower = new MetadataFollower({
      apply: (delta) => this.#apply(delta),
      advanced: () => this.membership.beatNow(),
    })
    this.#quotas = new ClientQuotas(env.clock, config, () => this.follower.image)
    const { services, parts } = SERVICES.create(env, {
      ...this.#shared(),
      localController: this.controller,
      follower: this.follower,
      calls,
      runtime: () => this.#runtime,
      onDefect: fail,
    })
    this.services = services
    this.parts = parts
    this.partitionMaintenance = new PartitionMaintenance({
      clock: env.clock,
      random: env.random,
      logger: env.logger,
      nodeId: config.nodeId,
      logs,
      partitions: this.partitions,
      follower: this.follower,
      deletedTopicIds: () => this.controller.deletedTopicIds,
      findEpochEnd: (...place) => findLeaderEpochEnd(calls, this.follower.image, ...place),
      renewLeaderEpochs: (partitions) =>
        this.#callController('RenewLeaderEpochs', { partitions: [...partitions] }),
      report: (report) => this.#callController('ResignReplicas', report),
      onDefect: fail,
    })
    this.scrapeSampler = new ScrapeSampler(env, {
      nodeId: config.nodeId,
      image: () => this.follower.image,
      laggedPartitions: parts.laggedPartitions,
      findHighWatermarks: (places) => listOffsets(calls, SAMPLE_OFFSETS, places, { timestamp: LATEST }),
      diskSpace: () => logs.space(),
      sampleServices: () => Promise.all(this.services.flatMap(({ sample }) => sample?.() ?? [])),
    })
    // Stop the broker if its data directory fails. There is only one, and it also holds the metadata log, so nothing can be
    // served without it.
    logs.onDirectoryFailed = fail
    disk.onChanged = () => this.membership.beatNow()
    disk.onOverdue = () => {
      quorum.resign()
      this.#disconnectIfWithdrawn()
    }
    disk.onProbeFailed = (error) => {
      if (isDeviceFailure(error)) logs.fail(error)
    }
    if (observer !== undefined) this.controller.follow(({ after }) => observer.onImage(after))
    disk.start()
  }

  /**
   * Whether other brokers have taken over because this broker's disk has stalled. This broker then closes its client connections:
   * it cannot store the metadata with the new leaders, so it would keep telling clients that it leads.
   */
  get isWithdrawn(): boolean {
    const { disk, peers } = this.#resources
    if (!disk.isStalled || peers === null) return false
    return !this.membership.isLive || (disk.isOverdue && !this.membership.isHeard)
  }

  get #reach(): Reach {
    return this.replication.probes?.reach ?? NOT_PROBED
  }

  #disconnectIfWithdrawn(): void {
    if (this.isWithdrawn) this.#resources.listeners.cut('The disk has stalled')
  }

  /** Applies a committed metadata change synchronously. @returns The disk work that remains. */
  #apply(delta: ImageDelta): (() => Promise<void>) | null {
    const { nodeId, given } = this.#config
    const { listeners, counters, quorum } = this.#resources
    const { before, after } = delta
    if (delta.changedConfigs.some(({ type }) => type === BROKER_RESOURCE)) {
      this.#runtime = runtimeConfigOf(after, nodeId, given)
      this.#resources.logs.maintenance.reconfigure(this.#runtime)
    }
    const work = this.partitions.apply(delta)
    listeners.connectionLimits = connectionLimitsOf(after, nodeId, given)
    listeners.addressQuotas.update(after.quotas)
    listeners.certificates?.apply(after)
    listeners.applySecurity(after)
    counters.isr.record(delta, nodeId)
    for (const service of this.services) service.apply?.(delta)
    // Report failed replicas and log ends again when the controller changes, because the new controller has none of the earlier reports.
    if (after.epoch !== before.epoch) this.partitionMaintenance.reportSoon()
    if (after.brokers.get(nodeId)?.isDiskSlow === true && before.brokers.get(nodeId)?.isDiskSlow !== true)
      quorum.resign()
    return work
  }

  /** The components that both the services and the request handlers use. */
  #shared(): Pick<BrokerServices, keyof BrokerServices & keyof NodeParts> {
    return {
      config: this.#config,
      image: () => this.follower.image,
      partitions: this.partitions,
      controller: this.gateway,
      authorizer: this.authorizer,
      quotas: this.#quotas,
      logs: this.#resources.logs,
      producerIds: this.#producerIds,
      replicaSessions: this.replication.replicaSessions,
      isHeard: () => this.membership.hasLease,
    }
  }

  /** Creates the dispatcher for client and peer requests. */
  createDispatcher(): RequestDispatcher {
    const { logs, listeners, counters, peers } = this.#resources
    const validation = new ValidationScheduler(this.#env)
    const sources: Omit<BrokerServices, 'limits'> = {
      ...this.#shared(),
      ...this.parts,
      coordinators: new Map(
        this.services.flatMap(({ coordinator }) =>
          coordinator === null ? [] : [[coordinator.keyType, coordinator]],
        ),
      ),
      clusterId: logs.clusterId,
      clock: this.#env.clock,
      foundingId: () => this.#resources.quorum.describe().foundingId,
      logger: this.#env.logger,
      controllerAddresses: (name) =>
        controllerAddresses(this.#config, this.#resources.quorum.describe().voters, listeners.bound, name),
      certificates: listeners.certificates,
      heapLimitBytes: this.#env.monitor?.heapLimitBytes,
      unreachableIds: () => this.#reach.unreachableIds,
      isDiskStalled: () => this.#resources.disk.isStalled,
      validation,
      appendOrder: new AppendOrder(listeners.writeBudget),
      appendChecks: new AppendChecks({
        ...this.#shared(),
        ...this.parts,
        clock: this.#env.clock,
        keyConditions: new KeyConditions(validation),
      }),
      responseBudget: listeners.responseBudget,
      readBuffers: BufferPool.of(this.#env.clock),
      counters,
      fetchSessions: this.replication.fetchSessions,
    }
    this.limits = new ClientLimits(
      this.#env,
      sources,
      this.services.flatMap(({ stateKinds }) => stateKinds),
    )
    const services: BrokerServices = { ...sources, limits: this.limits }
    this.#handlerServices = services
    for (const service of this.services) service.connect?.(services)
    return new RequestDispatcher({
      apis: SERVICES.apis,
      counters,
      services,
      onFatal: this.#fail,
      ...(peers === null ? {} : forwardingBetween(services, peers)),
    })
  }

  /** Stops background work and every partition. */
  async stop(faults: Faults): Promise<void> {
    this.authorizer.audit.flush()
    this.#resources.disk.stop()
    this.membership.stop()
    this.#stopConnecting()
    this.#stopVerifying()
    this.gateway.close()
    this.partitionMaintenance.stop()
    this.#calls.close()
    for (const service of this.services.toReversed()) service.close?.()
    this.replication.close()
    this.controller.stop()
    this.partitions.stop()
    await faults.during(() => this.follower.idle())
  }

  /** @returns The name of the controller's error. */
  async #callController<A extends 'RenewLeaderEpochs' | 'ResignReplicas'>(
    api: A,
    fields: Omit<RequestOf<A>, 'brokerId' | 'brokerEpoch'>,
  ): Promise<string> {
    const { brokerEpoch } = this.membership
    const request = { brokerId: this.#config.nodeId, brokerEpoch, ...fields } as RequestOf<A>
    return errorByCode((await this.gateway.call(api, request, CONTROLLER_MS)).errorCode).name
  }

  async #reserveProducerIds(): Promise<{ firstId: number; count: number } | null> {
    const request = { brokerId: this.#config.nodeId, brokerEpoch: this.membership.brokerEpoch }
    const response = await this.gateway.call('AllocateProducerIds', request, CONTROLLER_MS)
    if (response.errorCode !== errorCode('NONE')) return null
    return { firstId: response.producerIdStart, count: response.producerIdLen }
  }

  /** Resolves when the metadata that is committed now is applied and, if asked, its logs are created and removed. */
  metadataInEffect(withLogs = true): Promise<void> {
    const { endOffset } = this.controller.image
    return withLogs
      ? this.follower.inEffect(endOffset)
      : this.follower.until((image) => image.endOffset >= endOffset)
  }
}
