/** A producer that writes to the partitions of one topic in turn at a fixed rate, while something else happens to the cluster. */
import { Client, silentLogger } from '../../src/index.ts'
import { Histogram } from '../core/histogram.ts'
import { Pace } from '../core/pace.ts'
import { patternedBytes } from '../core/pattern.ts'

export interface SteadyLoadParameters {
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  readonly recordBytes: number
  readonly ratePerSecond: number
  readonly deliveryTimeoutMs: number
}

export async function steadyLoad(parameters: SteadyLoadParameters): Promise<{
  start(): Promise<void>
  /** Resolves with the p99 in ms, from when a record was due. Rejects if a record failed. */
  stop(): Promise<number>
}> {
  const { bootstrap, topic, partitions, recordBytes, ratePerSecond, deliveryTimeoutMs } = parameters
  const producer = new Client({ bootstrap, logger: silentLogger }).producer({ deliveryTimeoutMs })
  const value = patternedBytes(recordBytes)
  const send = (index: number): Promise<unknown> =>
    producer.send({ topic, partition: index % partitions, value })
  for (let index = 0; index < ratePerSecond; index++) await send(index)
  let stopMs = Infinity
  const run = async (pace: Pace): Promise<number> => {
    const latency = new Histogram()
    const sending: Promise<void>[] = []
    for (let index = 0; index === 0 || pace.dueMs(index) < stopMs; index++) {
      while (performance.now() < pace.dueMs(index)) await pace.approach(index)
      const sent = send(index).then(() => latency.recordMs(performance.now() - pace.dueMs(index)))
      sent.catch(() => undefined) // Awaited below.
      sending.push(sent)
    }
    await pace.stop()
    await Promise.all(sending)
    return latency.percentile(99) / 1e6
  }
  let running = Promise.resolve(NaN)
  return {
    start: async () => {
      stopMs = Infinity
      running = run(await Pace.start(ratePerSecond))
    },
    stop: () => {
      stopMs = performance.now()
      return running
    },
  }
}
