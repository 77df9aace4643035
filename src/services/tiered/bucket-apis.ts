/** Declarations of the APIs for restore points and restores. The controller handles them. */
import { anyBroker } from '../../broker/handlers/api-declaration.ts'
import { onController } from '../../broker/handlers/cluster/cluster-rules.ts'
import { controllerApi } from '../../broker/handlers/cluster/controller-apis.ts'
import { askController } from '../../broker/handlers/controller-requests.ts'
import { BucketAction } from '../../protocol/messages/remote-logs.ts'
import { FIXED, BY_STATE } from '../../broker/handlers/api-limits.ts'

export const bucketApis = {
  CreateRestorePoint: controllerApi('CreateRestorePoint', 'ALTER', {
    limits: FIXED,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: (_, { errorCode }) => [{ errorCode }],
  }),
  RestoreFromBucket: controllerApi('RestoreFromBucket', 'ALTER', {
    limits: BY_STATE,
    retryError: 'REQUEST_TIMED_OUT',
    isReadOnly: false,
    audit: ({ isForced }, { topics, errorCode }) =>
      errorCode === 0
        ? topics.map(({ name }) => ({ topic: name, isForced, errorCode }))
        : [{ isForced, errorCode }],
  }),
  ManageBucket: anyBroker<'ManageBucket'>(
    (call, request, next) => {
      const isRead = request.action === BucketAction.LIST
      return onController('ManageBucket', isRead ? 'DESCRIBE' : 'ALTER')(call, request, next)
    },
    askController('ManageBucket'),
    {
      limits: BY_STATE,
      retryError: 'REQUEST_TIMED_OUT',
      isReadOnly: false,
      audit: ({ action, pointId }, { errorCode, points }) => {
        const name = Object.entries(BucketAction).find(([, value]) => value === action)?.[0]
        if (name === undefined || action === BucketAction.LIST) return []
        return [{ action: name.toLowerCase(), pointId: points.at(-1)?.id ?? pointId, errorCode }]
      },
    },
  ),
}
