/**
 * The declaration of a node's service, such as groups or the key store. All fields are required, so an omission does not compile.
 *
 * @see docs/development/adding-an-api.md
 */
import type { Calls } from './calls/calls.ts'
import type { DeclaredCall } from './calls/peer-call.ts'
import type { Controller } from '../controller/controller.ts'
import type { Env, HttpRequest, HttpResponse } from '../env/index.ts'
import type { RuntimeConfig } from '../metadata/config-runtime.ts'
import type { ImageDelta } from '../metadata/image-delta.ts'
import type { ClientApiName } from '../protocol/apis.ts'
import type { Principal } from '../security/principal.ts'
import type { MetadataFollower } from './cluster/metadata-follower.ts'
import type { BrokerConfig } from './config/broker-config.ts'
import type { CoordinatorKind } from './coordinator/coordinator-kind.ts'
import type { InternalTopicSpec } from './coordinator/internal-topic.ts'
import type { ApiDeclarations } from './handlers/api-declaration.ts'
import type { FindEnd } from './http/metrics.ts'
import type { HttpGate } from './network/http-gate.ts'
import type { ChargedStateKind } from './limits/state-accounts.ts'
import type { MetricFamily } from '../base/metric-family.ts'
import type { BrokerServices } from './services.ts'

/** The node's components, from which a service is built. */
export interface NodeParts extends Pick<
  BrokerServices,
  | 'config'
  | 'image'
  | 'partitions'
  | 'controller'
  | 'authorizer'
  | 'quotas'
  | 'logs'
  | 'producerIds'
  | 'replicaSessions'
  | 'isHeard'
> {
  /** This node's own controller, active or not. */
  readonly localController: Controller
  readonly follower: MetadataFollower
  readonly calls: Calls
  /** The settings that can change at run time, as of the last applied metadata. */
  readonly runtime: () => RuntimeConfig
  /** Reports a bug, which stops the broker. */
  readonly onDefect: (error: Error) => void
}

/**
 * The definition of a service.
 *
 * @typeParam Parts - The components that the service provides to its own handlers, to later services and to the node's ports.
 * @typeParam Needs - The parts of earlier services that it uses.
 */
export type ServiceDefinition<Parts, Needs, Apis extends ClientApiName> = Creation<Parts, Needs> & {
  readonly apis: ApiDeclarations<Apis, BrokerServices & Needs & Parts>
  /** The calls between brokers that the service sends and handles. */
  readonly calls: readonly DeclaredCall<BrokerServices & Needs & Parts>[]
  /**
   * The internal topic that holds the service's state. Its name must be an `InternalTopicName`, which requires declaring how
   * backups save the topic.
   */
  readonly topic: ((config: BrokerConfig) => InternalTopicSpec) | null
  readonly http: HttpService<Parts> | GatedHttpService<Parts> | null
}

/**
 * How a service is created. `recovery` declares how the service avoids issuing the same number (such as a producer ID or a lock
 * token) twice after a quorum recovery or a restore, when the cluster may have lost acknowledged writes.
 */
type Creation<Parts, Needs> =
  | {
      readonly recovery: 'issues no numbers' | 'issues producer IDs'
      readonly create: (env: Env, node: NodeParts & Needs) => Service<Parts>
    }
  | {
      readonly recovery: 'skips a range'
      readonly create: (env: Env, node: NodeParts & Needs, recoveryCount: () => number) => Service<Parts>
    }

export interface HttpService<Parts> {
  readonly hasPath: (path: string) => boolean
  /**
   * @param parts - Null while the broker starts.
   * @param principal - Null if the listener requires credentials and the request has no valid ones.
   */
  readonly respond: (
    parts: Parts | null,
    config: BrokerConfig,
    request: HttpRequest,
    principal: Principal | null,
  ) => Promise<HttpResponse>
}

/** An HTTP service that serves web pages of other origins, and so checks the origin, the host name and the credentials itself. */
export interface GatedHttpService<Parts> {
  readonly hasPath: (path: string) => boolean
  /** @param parts - Null while the broker starts. */
  readonly respondAtGate: (
    parts: Parts | null,
    config: BrokerConfig,
    request: HttpRequest,
    gate: HttpGate,
  ) => Promise<HttpResponse>
}

/** A service on one node. */
export interface Service<Parts> extends Lifecycle {
  readonly parts: Parts
  /** How FindCoordinator and forwarding find the broker for a key. */
  readonly coordinator: CoordinatorKind | null
  /** The kinds of state that the service keeps in memory after a request. They count towards `memory.state.max.bytes`. */
  readonly stateKinds: readonly ChargedStateKind<string>[]
  /** Gathers the metrics that need I/O, before a scrape calls `metrics`. It must have a deadline of at most 2 s. */
  readonly sample?: () => Promise<void>
  readonly metrics: (findEnd: FindEnd) => readonly MetricFamily[]
}

interface Lifecycle {
  /** Called once everything is constructed, before any request. */
  readonly connect?: (services: BrokerServices) => void
  /** Called when the node begins to serve. */
  readonly start?: () => void
  /** Applies a metadata change, in the same event-loop turn in which the partitions have applied it. */
  readonly apply?: (delta: ImageDelta) => void
  /** Called before the clients' connections are closed. */
  readonly drain?: () => void
  /**
   * Called after `drain` in a planned stop. Resolves within seconds, once the service's HTTP requests have their responses.
   * Returns null if there are none.
   */
  readonly whenDrained?: () => Promise<void> | null
  /** Stops the service's timers and waiting requests. Null for a service that has neither. */
  readonly close: (() => void) | null
}
