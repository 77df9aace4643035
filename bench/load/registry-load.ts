/**
 * A broker in this process, filled with schemas. Only from inside can its heap be measured after a collection; the resident set
 * of a broker process varies by more than 10,000 schemas take.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Client, startBroker } from '../../src/index.ts'
import { timed, type LoadResult } from '../usage.ts'

const WRITERS = 16
/** Makes the heap hold the code and buffers that any number of schemas needs. */
const WARM_UP_COUNT = 500

export async function registryLoad({
  count,
  directory,
}: {
  readonly count: number
  readonly directory: string
}): Promise<{
  lookUp(lookups: number): Promise<LoadResult & { readonly heapBytesPerSchema: number }>
}> {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const heapBytes = (): number => {
    collect()
    return process.memoryUsage().heapUsed
  }
  const settings = { listeners: 'PLAINTEXT://127.0.0.1:0', 'log.dirs': directory }
  const broker = await startBroker({
    logLevel: 'warn',
    flags: new Map(Object.entries(settings).map(([flag, value]) => [flag, { flag, value }])),
  })
  const registries = Array.from({ length: WRITERS }, () =>
    new Client({ bootstrap: `127.0.0.1:${broker.listeners[0]!.port}` }).schemas(),
  )
  let next = 0
  const fill = (end: number): Promise<unknown> =>
    Promise.all(
      registries.map(async (registry) => {
        for (let index = next; index < end; index = next) {
          next++
          await registry.register(`subject-${index}`, {
            schema: { type: 'record', name: `Event${1e6 + index}`, fields: [{ name: 'id', type: 'long' }] },
          })
        }
      }),
    )
  await fill(WARM_UP_COUNT)
  const before = heapBytes()
  await fill(WARM_UP_COUNT + count)
  const heapBytesPerSchema = (heapBytes() - before) / count
  return {
    lookUp: async (lookups) => {
      const cost = await timed(async () => {
        for (let index = 0; index < lookups; index += 2) {
          const chosen = (Math.imul(index, 0x9e37_79b1) >>> 0) % count
          await registries[0]!.getSchema((await registries[0]!.getVersion(`subject-${chosen}`)).id)
        }
      })
      return { ...cost, records: lookups, bytes: 0, heapBytesPerSchema, work: `${lookups} lookups` }
    },
  }
}
