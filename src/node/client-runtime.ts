/** Installs Node's facilities in the portable client's runtime. This happens once per process, when the module is loaded. */
import { runtime } from '../client/runtime.ts'
import { RecordBuffer, type NodeBytes } from '../env/node/record-buffer.ts'
import { nodeDiagnostics } from '../env/node/diagnostics.ts'
import { NodeCallContext } from '../env/node/node-call-context.ts'
import { nodeStreams } from '../env/node/node-streams.ts'
import { findTransferGuard } from '../env/node/untransferable.ts'

declare module '../client/consumed-bytes.ts' {
  interface PlatformTypes {
    readonly bytes: NodeBytes
  }
}

runtime.Bytes = RecordBuffer
runtime.preventTransfer = findTransferGuard()
runtime.diagnostics = nodeDiagnostics
runtime.streams = nodeStreams
runtime.heldLocks = new NodeCallContext()
runtime.handlerTurn = new NodeCallContext()
