/** The calls between brokers for tiered storage. */
import type { PeerCall } from '../../broker/calls/peer-call.ts'
import type { RemoteStorage } from './remote-storage.ts'

interface Parts {
  readonly remote: RemoteStorage
}

export const POLL_UPLOADS: PeerCall<'PollUploads', Parts> = {
  api: 'PollUploads',
  connection: 'cut',
  timeoutMs: 10_000,
  handle: ({ remote }, request) => remote.uploads.poll(request),
}

/** Polls the controller for restore points. It bypasses the controller gateway, where it could wait behind a slow client request. */
export const POLL_CONTROLLER: PeerCall<'CreateRestorePoint', Parts> = {
  api: 'CreateRestorePoint',
  connection: 'cut',
  timeoutMs: 5000,
  handle: ({ remote }, request) => remote.createRestorePoint(request),
}

export const READ_PRODUCER_STATE: PeerCall<'ReadProducerState', Parts> = {
  api: 'ReadProducerState',
  connection: 'repair',
  timeoutMs: 10_000,
  handle: ({ remote }, request) => remote.port.handleReadProducerState(request),
}
