/** The Node flags of the brokers of `start --processes`. A broker's memory budgets derive from its heap limit. */
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

const MIB = 2 ** 20
/**
 * The fraction of a machine's memory that Node gives one process as its heap, roughly. The broker processes of a machine divide
 * this amount among them.
 */
const HEAP_SHARE = 1 / 4
const HEAP_MIB_MIN = 512
const HEAP_FLAG = /--max[-_](old[-_]space|heap)[-_]size/

export interface NodeProcess {
  readonly execArgv: readonly string[]
  readonly nodeOptions: string
  readonly memoryBytes: number
  readonly heapLimitBytes: number
}

export function describeNodeProcess(): NodeProcess {
  const limitBytes = process.constrainedMemory()
  return {
    execArgv: process.execArgv,
    nodeOptions: process.env['NODE_OPTIONS'] ?? '',
    memoryBytes: limitBytes > 0 ? Math.min(limitBytes, totalmem()) : totalmem(),
    heapLimitBytes: getHeapStatistics().heap_size_limit,
  }
}

/**
 * Returns the Node flags for each broker process, with a heap limit that divides the machine's share. A limit that the user has
 * set is kept for each process.
 */
export function nodeFlagsOf(
  count: number,
  { execArgv, nodeOptions, memoryBytes, heapLimitBytes }: NodeProcess,
): string[] {
  const flags = execArgv.filter((flag) => !flag.startsWith('--inspect')) // This process already uses the debugger's port.
  const shareMiB = Math.max(HEAP_MIB_MIN, Math.floor((memoryBytes * HEAP_SHARE) / count / MIB))
  const isLimited = [...execArgv, nodeOptions].some((text) => HEAP_FLAG.test(text))
  return isLimited || shareMiB * MIB >= heapLimitBytes
    ? flags
    : [...flags, `--max-old-space-size=${shareMiB}`]
}
