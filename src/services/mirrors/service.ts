/** The brokers' side of a mirror: the state of mirrored topics, and the writes to them. The mirror itself is a client (src/mirror). */
import { anyBroker } from '../../broker/handlers/api-declaration.ts'
import { BY_STATE } from '../../broker/handlers/api-limits.ts'
import { onController } from '../../broker/handlers/cluster/cluster-rules.ts'
import { askController } from '../../broker/handlers/controller-requests.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import { MirrorState } from '../../protocol/messages/mirrors.ts'
import { mirrorBatchesApi } from './mirror-batches.ts'

const STATE_NAMES = new Map(
  Object.entries(MirrorState).map(([name, state]): [number, string] => [state, name]),
)

const manageMirrorsApi = anyBroker<'ManageMirrors'>(
  (call, request, next) =>
    onController('ManageMirrors', request.changes.length === 0 ? 'DESCRIBE' : 'ALTER')(call, request, next),
  askController('ManageMirrors'),
  {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    // Audit only changes of a topic's mirror state. Recording the next consistent cut is routine, and leaves the state unchanged.
    audit: ({ changes }, { errorCode, topics }) =>
      errorCode === 0
        ? topics
            .filter(({ version, generation }) => changes.length > 0 && version === generation)
            .map(({ name, mirror, state }) => ({
              topic: name,
              mirror,
              state: STATE_NAMES.get(state),
              errorCode,
            }))
        : changes.slice(0, 1).map(() => ({ errorCode })),
  },
)

export const mirrorService: ServiceDefinition<object, unknown, 'ManageMirrors' | 'MirrorBatches'> = {
  apis: { ManageMirrors: manageMirrorsApi, MirrorBatches: mirrorBatchesApi },
  calls: [],
  topic: null,
  http: null,
  recovery: 'issues no numbers',
  create: () => ({ parts: {}, coordinator: null, stateKinds: [], metrics: () => [], close: null }),
}
