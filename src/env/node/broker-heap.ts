/**
 * Tunes V8's garbage collector in a process that runs only a broker (`StartBrokerOptions.ownsProcess`).
 *
 * A broker's heap is small. Most of its garbage is outside the heap: each read of a socket or a file allocates a buffer that is needed
 * for milliseconds. Such a buffer must die young, because every 64 MB in the old generation cause a full collection.
 */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const MIB = 2 ** 20

/**
 * How much the heap may grow until the next full collection, in percent of what survived the last. Buffers count as growth, so V8's
 * default marks the heap for every 20 MB received. 320 would be about 15 % faster for bulk writes, and take 12 MiB more.
 */
const GROWTH_PERCENT = 250
/**
 * The size of each of the young generation's two halves. With less, the requests of 100 producers survive two collections while they
 * wait for replication, and are promoted. V8's own limit is larger, and takes more memory for no gain.
 */
const SEMI_SPACE_BYTES_MAX = 16 * MIB
/**
 * The bytes read from sockets and files between two checks of the size of V8's young generation. It is small enough that V8 does
 * not double that size twice in between.
 */
const BYTES_BETWEEN_CHECKS = MIB / 4
/**
 * How long V8's young generation may grow after its size was last checked. The checks are triggered by socket and file reads, so
 * work that reads nothing would otherwise grow it without limit.
 */
const GROWTH_WINDOW_MS = 100

/**
 * Buffers cause a full collection for every 64 MB received, unless young collections are requested.
 *
 * The bytes read between two requested young collections. It exceeds a producer's requests in flight plus a log's tail cache,
 * because buffers that survive two young collections are freed only by full ones.
 */
export const BYTES_BETWEEN_COLLECTIONS = 16 * MIB

/**
 * glibc returns free memory to the system once it exceeds twice the largest block that was freed so far. With buffers of 1 MiB it does so
 * after every collection, and each new buffer faults its pages in again. Freeing one untouched block of this size makes it reuse them.
 */
const LARGEST_BLOCK_BYTES = 12 * MIB

// The young generation's current growth factor. This and the following state are process-wide, like the heap.
let growthFactor: number | null = null
let collectYoung: (() => void) | null = null
let bytesSinceCheck = 0
let bytesSinceCollection = 0
let youngBytesAtCheck = 0

export function tuneBrokerHeap(): void {
  Buffer.allocUnsafeSlow(LARGEST_BLOCK_BYTES)
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`)
  setGrowthFactor(1)
  // Collect on one thread: on busy cores, waiting for the helper threads takes longer than the collection (up to 9 ms).
  setFlagsFromString('--no-parallel-scavenge')
  if (collectYoung !== null) return
  // V8 offers no other way to request a collection. It exposes `gc` to contexts that are created while the
  // flag is set.
  setFlagsFromString('--expose-gc')
  const gc = runInNewContext('globalThis.gc') as ((options: { readonly type: 'minor' }) => void) | undefined
  setFlagsFromString('--no-expose-gc')
  if (gc !== undefined) collectYoung = () => gc({ type: 'minor' })
}

/** Reports bytes that were read into new buffers. Data plane. */
export function readIntoBuffers(bytes: number): void {
  if (growthFactor === null) return
  bytesSinceCheck += bytes
  if (bytesSinceCheck >= BYTES_BETWEEN_CHECKS) {
    bytesSinceCheck = 0
    limitYoungGeneration()
  }
  if (collectYoung === null) return
  bytesSinceCollection += bytes
  if (bytesSinceCollection < BYTES_BETWEEN_COLLECTIONS) return
  bytesSinceCollection = 0
  setImmediate(collectYoung) // Run the young collection after this event loop turn, because the turn may still use the buffers.
}

/**
 * Caps the young generation by adjusting its growth factor. V8 reads its size limit only at startup, but reads the factor at each
 * growth. V8 also shrinks the young generation when idle.
 */
function limitYoungGeneration(): void {
  const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')
  if (space === undefined) return
  // Restart the count of bytes read if V8 has collected the young generation by itself. Another collection soon afterwards would
  // promote every request in progress to the old generation.
  if (space.space_used_size < youngBytesAtCheck) bytesSinceCollection = 0
  youngBytesAtCheck = space.space_used_size
  setGrowthFactor(2 * (space.space_used_size + space.space_available_size) <= SEMI_SPACE_BYTES_MAX ? 2 : 1)
}

function setGrowthFactor(factor: number): void {
  if (factor === growthFactor) return
  growthFactor = factor
  setFlagsFromString(`--semi-space-growth-factor=${factor}`)
  if (factor > 1) setTimeout(setGrowthFactor, GROWTH_WINDOW_MS, 1).unref()
}
