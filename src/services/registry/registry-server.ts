/**
 * Serves a request to the registry on any broker:
 *
 *   route ─► authorize ─► the leader, here or by ForwardSchemaRequest ─► quota ─► handler ─► audit
 *
 * Invariant: a request waits for a leader until its deadline and is repeated after a failover, except for a deletion that may have
 * been applied: repeated, the deletion of `latest` would remove a second version.
 */
import { backoffMs } from '../../base/backoff.ts'
import type { SerialQueue } from '../../base/serial-queue.ts'
import { sleep } from '../../base/wait.ts'
import type { NodeParts } from '../../broker/service.ts'
import { FORWARD_GRACE_MS, FORWARD_READ, FORWARD_WRITE } from './registry-api.ts'
import type { SchemaShard } from './state/schema-shard.ts'
import { CoordinatorFailure } from '../../coordinator/shard-context.ts'
import type { Env } from '../../env/index.ts'
import { describeTakenName, SCHEMAS_TOPIC } from '../../metadata/topic-name.ts'
import { isObject } from '../../schemas/core/exact-json.ts'
import { REGISTRY_ERRORS, RegistryError } from '../../schemas/core/registry-error.ts'
import { quote } from '../../schemas/core/schema-fault.ts'
import { ANONYMOUS, principalText } from '../../security/principal.ts'
import { principalFields } from '../../broker/authorization/forwarded-principal.ts'
import { restrictedUser } from '../../broker/authorization/restricted-user.ts'
import type { RegistryBudgets, Release } from './registry-budgets.ts'
import {
  BODY_BYTES_MAX,
  errorReply,
  lengthOf,
  REGISTRY_TIMEOUT_MS,
  textReply,
  type RegistryCall,
  type RegistryReply,
} from './registry-call.ts'
import { RegistryInput } from './registry-input.ts'
import type { RegistryRoute } from './registry-route.ts'
import { REGISTRY_ROUTES } from './registry-routes.ts'
import { RequestSlots } from './request-slots.ts'
import type { SchemaCoordination } from './schema-coordination.ts'
import { SchemaJobs } from './schema-jobs.ts'
import { SubjectAccess } from './subject-access.ts'

const BACKOFF = { initialMs: 10, maxMs: 250 }
/** Responses up to this size are not charged to the user, because any connection may hold that much. */
const SMALL_RESPONSE_BYTES = 32 * 1024
/**
 * The internal statuses with which the leader reports that it did not apply a request, or that the outcome is unknown. They never
 * reach a client.
 */
const NOT_APPLIED = 503
const OUTCOME_UNKNOWN = 504

export interface RegistryServerParts extends Pick<
  NodeParts,
  'config' | 'authorizer' | 'quotas' | 'calls' | 'image'
> {
  readonly coordination: SchemaCoordination
}

/** A request that matches a route and has been authorized. */
interface Admitted {
  readonly call: RegistryCall
  readonly route: RegistryRoute
  readonly input: RegistryInput
  readonly access: SubjectAccess
  readonly user: string | null
  /** Whether the request may wait for the worker thread. */
  readonly isSlow: boolean
  readonly deadlineMs: number
  /** Releases the memory that the response has reserved from the user's share. */
  readonly releases: Release[]
}

export class RegistryServer {
  /** Limits the number and size of the request bodies that are still being received. */
  readonly uploads = new RequestSlots(() => this.#budgets)
  readonly #ports: Pick<Env, 'clock' | 'random'>
  readonly #parts: RegistryServerParts
  readonly #jobs: SchemaJobs
  readonly #received = new RequestSlots(() => this.#budgets)
  /**
   * Limits the requests in progress that other brokers forwarded. They have their own queues, because responses on a connection
   * are ordered: a forwarded request that waited behind its user's local requests would block other users.
   */
  readonly #forwarded = new RequestSlots(() => this.#budgets)
  readonly #closing = new AbortController()

  constructor(ports: Pick<Env, 'clock' | 'random' | 'logger' | 'schemaWorker'>, parts: RegistryServerParts) {
    this.#ports = ports
    this.#parts = parts
    this.#jobs = new SchemaJobs(ports)
  }

  get #budgets(): RegistryBudgets {
    return this.#parts.coordination.budgets
  }

  /** The memory of each user's schemas and settings. Null unless this broker leads the registry. See `RegistryState`. */
  get bytesByOwner(): ReadonlyMap<string, number> | null {
    const shard = this.#parts.coordination.findShard()
    return typeof shard === 'string' ? null : shard.bytesByOwner
  }

  useBudgets(budgets: RegistryBudgets): void {
    this.#parts.coordination.budgets = budgets
  }

  /** Serves a request from a client, or from this broker itself. */
  serve(call: RegistryCall): Promise<RegistryReply> {
    return replying(() => {
      const request = this.#admit(call)
      return this.#hold(this.#received, request, (turns) => this.#repeat(request, turns))
    })
  }

  /** Serves a request that another broker forwarded, believing this broker to be the leader. */
  serveForwarded(call: RegistryCall): Promise<RegistryReply> {
    return replying(() => {
      if (!this.#parts.coordination.isEnabled) return textReply('', NOT_APPLIED)
      const request = this.#admit(call)
      return this.#hold(this.#forwarded, request, (turns) =>
        this.#inTurn(request, turns, () => this.#asLeader(request)),
      )
    })
  }

  /** Ends the requests that wait for a leader. */
  close(): void {
    this.#closing.abort()
  }

  #admit(call: RegistryCall): Admitted {
    const { authorizer, config, coordination } = this.#parts
    const { method, requester } = call
    const [, context = '', path = '', query = ''] =
      /^(?:\/contexts\/([^/?]+)(?=\/))?([^?]*)\??(.*)$/s.exec(call.target) ?? []
    const match = REGISTRY_ROUTES.match(method, path.replace(/\/$/, ''))
    if (match.kind === 'missing') {
      if (match.allowed.length === 0)
        throw new RegistryError('NO_ROUTE', `Cannot find ${quote(path)}: the registry has no such route`)
      throw new RegistryError(
        'METHOD_NOT_ALLOWED',
        `Cannot use the method on ${quote(path)}: expected ${match.allowed.join(', ')}`,
      )
    }
    if (call.body.length > BODY_BYTES_MAX) throw bodyTooLarge()
    if (!coordination.isEnabled)
      throw new RegistryError(
        'NOT_PERMITTED',
        `Cannot use the schema registry: ${describeTakenName(SCHEMAS_TOPIC)}`,
      )
    const { route, parameters } = match
    const input = new RegistryInput(parameters, query, call.body, context)
    const access = new SubjectAccess(
      requester && authorizer.accessOf(requester, `${route.method} ${route.path}`),
    )
    route.authorize(access, input)
    return {
      call,
      route,
      input,
      access,
      user: requester && restrictedUser(config, requester.principal),
      isSlow: route.method !== 'GET' || input.text('format') !== '',
      deadlineMs: this.#ports.clock.monotonicMs() + Math.min(call.timeoutMs, REGISTRY_TIMEOUT_MS),
      releases: [],
    }
  }

  async #hold(
    slots: RequestSlots,
    { call, user, releases }: Admitted,
    work: (turns: SerialQueue | null) => Promise<RegistryReply>,
  ): Promise<RegistryReply> {
    const releaseAll = (): void => {
      for (const release of releases) release()
    }
    try {
      return await slots.hold(user, call.body.length, work)
    } finally {
      if (call.whenSent === undefined) releaseAll()
      else void call.whenSent.then(releaseAll)
    }
  }

  /**
   * Runs the slow requests of a restricted user (one to whom per-user limits apply) one at a time, both on the broker that
   * forwards them and on the leader.
   */
  #inTurn(
    request: Admitted,
    turns: SerialQueue | null,
    work: () => Promise<RegistryReply>,
  ): Promise<RegistryReply> {
    if (turns === null || !request.isSlow) return work()
    const mustWait = turns.depth > 0
    return turns.run(() => {
      if (!mustWait || this.#ports.clock.monotonicMs() < request.deadlineMs) return work()
      throw new RegistryError(
        'THROTTLED',
        "Cannot process the request in time: the user's earlier ones are still in progress. Retry later",
      )
    })
  }

  /**
   * Reserves memory for a response. Only a read can have a large response, so a rejection loses nothing. @throws {RegistryError}
   * `THROTTLED`.
   */
  #takeForResponse({ user, route, releases }: Admitted, bytes: number): void {
    if (user === null || bytes <= SMALL_RESPONSE_BYTES || route.kind === 'write') return
    const release = this.#budgets.takeForResponse(user, bytes)
    if (release === null)
      throw new RegistryError(
        'THROTTLED',
        "Cannot send the response: the user's unread responses exceed its share of memory.in.flight.max.bytes. Read them, and retry",
      )
    releases.push(release)
  }

  async #repeat(request: Admitted, turns: SerialQueue | null): Promise<RegistryReply> {
    const { clock, random } = this.#ports
    let mayBeApplied = false
    for (let attempt = 1; ; attempt++) {
      const reply = await this.#inTurn(request, turns, () => this.#attempt(request))
      if (reply.status !== NOT_APPLIED && reply.status !== OUTCOME_UNKNOWN) return reply
      mayBeApplied ||= reply.status === OUTCOME_UNKNOWN && request.route.kind === 'write'
      const isOver = this.#closing.signal.aborted || clock.monotonicMs() >= request.deadlineMs
      if (mayBeApplied && (isOver || request.route.method === 'DELETE'))
        throw new RegistryError(
          'TIMED_OUT',
          "Cannot confirm the change: the registry's leader failed or changed. It may have been applied",
        )
      if (isOver) {
        const cause = this.#parts.coordination.hasTopic
          ? `${SCHEMAS_TOPIC} has no reachable leader, or too few in-sync replicas`
          : `creating ${SCHEMAS_TOPIC} needs a controller and schema.registry.replication.factor live brokers`
        throw new RegistryError('NO_LEADER', `Cannot reach the schema registry: ${cause}. Retry later`)
      }
      await sleep(clock, backoffMs(BACKOFF, attempt, random), this.#closing.signal)
    }
  }

  async #attempt(request: Admitted): Promise<RegistryReply> {
    const { coordination, config, calls } = this.#parts
    const { call, route, isSlow, deadlineMs } = request
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - this.#ports.clock.monotonicMs()))
    if (!coordination.hasTopic) {
      if (route.kind === 'write' && !request.input.flag('validateOnly')) await coordination.ensureTopic()
      else if (await coordination.isUnused(timeoutMs)) return this.#handle(request, coordination.emptyShard)
    }
    const { leaderId } = coordination
    // Do not forward to this broker itself: the request would be admitted again, and charge the user's budget twice.
    if (leaderId === config.nodeId) return this.#asLeader(request)
    const { requester, method, target, body } = call
    const { principal = ANONYMOUS, clientHost = '', clientId = null } = requester ?? {}
    const forwarded = {
      method,
      target,
      body,
      ...principalFields(principal),
      user: principal.name,
      timeoutMs,
      isFromBroker: requester === null,
      clientHost,
      clientId,
    }
    const reply = await calls.toNode(leaderId, isSlow ? FORWARD_WRITE : FORWARD_READ, forwarded, {
      timeoutMs: timeoutMs + FORWARD_GRACE_MS,
    })
    if (typeof reply === 'string') return textReply('', reply === 'unknown' ? OUTCOME_UNKNOWN : NOT_APPLIED)
    this.#takeForResponse(request, reply.body.length)
    return reply
  }

  async #asLeader(request: Admitted): Promise<RegistryReply> {
    const shard = this.#parts.coordination.findShard()
    if (typeof shard === 'string') return textReply('', NOT_APPLIED)
    try {
      return await this.#handle(request, shard)
    } catch (error) {
      if (!(error instanceof CoordinatorFailure)) throw error
      if (error.error === 'MESSAGE_TOO_LARGE') throw new RegistryError('TOO_LARGE', error.message)
      return textReply('', OUTCOME_UNKNOWN)
    }
  }

  async #handle(request: Admitted, shard: SchemaShard): Promise<RegistryReply> {
    const { call, route, input, access, user, deadlineMs } = request
    const { clock } = this.#ports
    const charge = (ms: number): number =>
      call.requester === null ? 0 : this.#parts.quotas.chargeTime(call.requester, ms)
    const delayMs = charge(0)
    if (delayMs > 0)
      throw new RegistryError(
        'THROTTLED',
        `Cannot accept the request: the user's request_percentage quota is used up. Retry in ${delayMs} ms`,
      )
    try {
      const startMs = clock.monotonicMs()
      const handled = route.handle({
        input,
        access,
        shard,
        owner: user ?? undefined,
        run: this.#jobs.runner(deadlineMs, charge),
      })
      charge(clock.monotonicMs() - startMs)
      const result = await handled
      this.#audit(request, 'NONE', result)
      // Reserve the estimated size first, so that a response that would be rejected is never built.
      this.#takeForResponse(request, lengthOf(result))
      const reply = textReply(typeof result === 'string' ? result : JSON.stringify(result))
      request.releases.pop()?.()
      this.#takeForResponse(request, reply.body.length)
      return reply
    } catch (error) {
      const name =
        error instanceof RegistryError
          ? Object.entries(REGISTRY_ERRORS).find(([, code]) => code === error.errorCode)?.[0]
          : undefined
      this.#audit(request, name ?? 'REQUEST_TIMED_OUT', null)
      throw error
    }
  }

  /** Writes the audit entry for a write request. It never includes a schema's text. */
  #audit({ call: { requester }, route, input }: Admitted, result: string, response: unknown): void {
    const { authorizer } = this.#parts
    if (
      route.kind !== 'write' ||
      requester === null ||
      (!authorizer.isEnabled && requester.principal.name === ANONYMOUS.name)
    )
      return
    authorizer.audit.write('change', {
      principal: principalText(requester.principal),
      host: requester.clientHost.slice(1),
      clientId: requester.clientId,
      api: `${route.method} ${route.path}`,
      subject: input.scope,
      ...(input.text('permanent') !== '' && { permanent: input.text('permanent') }),
      ...(input.text('validateOnly') !== '' && { validateOnly: input.text('validateOnly') }),
      ...(response !== null && {
        response: isObject(response) || Array.isArray(response) ? JSON.stringify(response) : Number(response),
      }),
      result,
    })
  }
}

export function bodyTooLarge(): RegistryError {
  return new RegistryError(
    'TOO_LARGE',
    `Cannot read the request body: it has more than ${BODY_BYTES_MAX} bytes`,
  )
}

export async function replying(serve: () => RegistryReply | Promise<RegistryReply>): Promise<RegistryReply> {
  try {
    return await serve()
  } catch (error) {
    if (error instanceof RegistryError) return errorReply(error)
    throw error
  }
}
