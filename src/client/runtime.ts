/**
 * Optional facilities of the JavaScript runtime. The defaults work everywhere. Node's entry points replace them once per process
 * (src/node/client-runtime.ts), so that a client in a simulation returns the same types as one in production.
 */
import type { BytesView } from '../records/record-reader.ts'
import type { CallContext } from '../env/call-context.ts'
import type { Diagnostics } from '../env/diagnostics.ts'
import type { NodeStreams } from '../env/streams.ts'

interface Runtime {
  /** The class of consumed keys, values and header values. */
  Bytes: BytesView
  /** Keeps the application from transferring a buffer to another thread, which would empty every view of it. */
  preventTransfer: ((buffer: ArrayBufferLike) => void) | null
  diagnostics: Diagnostics | null
  streams: NodeStreams | null
  /** The leases of the locks whose `work` callback the current code runs in. */
  heldLocks: CallContext<readonly object[]> | null
  /** Identifies the series of handler calls (a turn of a group's `run`) in which the current code runs. */
  handlerTurn: CallContext<object> | null
}

export const runtime: Runtime = {
  Bytes: Uint8Array,
  preventTransfer: null,
  diagnostics: null,
  streams: null,
  heldLocks: null,
  handlerTurn: null,
}
