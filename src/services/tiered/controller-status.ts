/** Clients cannot reach a dedicated controller, so each broker polls it and reports its restore points and failures. */
import type { Calls } from '../../broker/calls/calls.ts'
import { POLL_CONTROLLER } from './calls.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { ControllerGateway } from '../../broker/cluster/controller-gateway.ts'
import type { RemoteProblems } from './problems.ts'

const SUBJECT = 'dedicated controller'

export interface ControllerStatusParts {
  readonly nodeId: number
  readonly gateway: Pick<ControllerGateway, 'leaderId'>
  readonly calls: Calls
  readonly image: () => ClusterImage
  readonly problems: RemoteProblems
}

export class ControllerStatus {
  /** The time of the newest restore point. Null unless the active controller is a dedicated one and has reported a restore point. */
  restorePointMs: number | null = null
  keepsBranches = false
  readonly #parts: ControllerStatusParts
  #isPolling = false

  constructor(parts: ControllerStatusParts) {
    this.#parts = parts
  }

  async refresh(): Promise<void> {
    const { nodeId, gateway, calls, image, problems } = this.#parts
    const { leaderId } = gateway
    if (leaderId === null || this.#isPolling) return
    if (leaderId === nodeId || !image().dedicatedControllers.includes(leaderId)) {
      this.restorePointMs = null
      this.keepsBranches = false
      problems.clear('restore-point', SUBJECT)
      return
    }
    this.#isPolling = true
    // Any restore point satisfies `sinceMs: 0`, so this poll does not trigger a new one.
    const response = await calls.toNode(leaderId, POLL_CONTROLLER, { sinceMs: 0 })
    this.#isPolling = false
    if (typeof response === 'string') return
    const { name } = errorByCode(response.errorCode)
    if (name !== 'NONE' && name !== 'INVALID_CONFIG') return
    if (response.timestampMs >= 0) this.restorePointMs = response.timestampMs
    this.keepsBranches = response.keepsBranches
    const problem = name === 'NONE' ? response.problem : response.errorMessage
    if (problem === null) problems.clear('restore-point', SUBJECT)
    else problems.report('restore-point', SUBJECT, `Controller ${leaderId}: ${problem}`)
  }
}
