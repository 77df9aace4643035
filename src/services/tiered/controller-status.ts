/** Clients cannot reach a dedicated controller, so each broker polls it and reports its restore points and failures. */
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorByCode } from '../../protocol/errors.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { ControllerGateway } from '../../broker/cluster/controller-gateway.ts'
import type { RemoteProblems } from './problems.ts'

const CALL = { timeoutMs: 5000 }
const SUBJECT = 'dedicated controller'

export interface ControllerStatusParts {
  readonly nodeId: number
  readonly gateway: Pick<ControllerGateway, 'leaderId'>
  readonly peers: Peers | null
  readonly image: () => ClusterImage
  readonly problems: RemoteProblems
}

export class ControllerStatus {
  /** Null unless the active controller is a dedicated one and has reported a restore point. */
  restorePointMs: number | null = null
  keepsBranches = false
  readonly #parts: ControllerStatusParts
  #isPolling = false

  constructor(parts: ControllerStatusParts) {
    this.#parts = parts
  }

  async refresh(): Promise<void> {
    const { nodeId, gateway, image, problems } = this.#parts
    const { leaderId } = gateway
    if (leaderId === null || this.#isPolling) return
    if (leaderId === nodeId || !image().dedicatedControllers.includes(leaderId)) {
      this.restorePointMs = null
      this.keepsBranches = false
      problems.clear('restore-point', SUBJECT)
      return
    }
    const response = await this.#poll(leaderId)
    if (response === null) return
    const { name } = errorByCode(response.errorCode)
    if (name !== 'NONE' && name !== 'INVALID_CONFIG') return
    if (response.timestampMs >= 0) this.restorePointMs = response.timestampMs
    this.keepsBranches = response.keepsBranches
    const problem = name === 'NONE' ? response.problem : response.errorMessage
    if (problem === null) problems.clear('restore-point', SUBJECT)
    else problems.report('restore-point', SUBJECT, `Controller ${leaderId}: ${problem}`)
  }

  /** Not through the gateway: behind a client's slow request it would time out, which closes their connection. */
  async #poll(leaderId: number): Promise<ResponseOf<'CreateRestorePoint'> | null> {
    const channel = this.#parts.peers?.channel(leaderId, 'cut')
    this.#isPolling = true
    try {
      // Any restore point satisfies `sinceMs: 0`, so this starts none that is not due.
      return (await channel?.call('CreateRestorePoint', { sinceMs: 0 }, CALL)) ?? null
    } catch (error) {
      if (error instanceof ChannelError) return null
      throw error
    } finally {
      this.#isPolling = false
    }
  }
}
