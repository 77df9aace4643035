/** A new group that reads a backlog with one kind of handler, in a process of its own. */
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Millrace from '../../src/index.ts'

export interface HandlerWork {
  readonly topic: string
  readonly group: string
  readonly mode: 'run' | 'orderByKey' | 'runBatches'
  readonly records: number
  /** How long each call of the handler waits; 0 for an empty handler. */
  readonly waitMs: number
}

/** Both are measured from the handler's first call, so that joining the group does not count. */
export interface HandlerResult {
  readonly elapsedMs: number
  readonly cpuMicroseconds: number
}

const CONCURRENCY = 100

/** @param path - Of the library's module. */
export async function handlerLoad({
  path,
  bootstrap,
}: {
  readonly path: string
  readonly bootstrap: string
}) {
  const { Client } = (await import(pathToFileURL(path).href)) as typeof Millrace
  const client = new Client({ bootstrap })
  return {
    async consume({ topic, group, mode, records, waitMs }: HandlerWork): Promise<HandlerResult> {
      const stop = new AbortController()
      const { signal } = stop
      let start: { readonly ms: number; readonly cpu: NodeJS.CpuUsage } | undefined
      let result: HandlerResult | undefined
      let leftCount = records
      const handle = async (count: number): Promise<void> => {
        start ??= { ms: performance.now(), cpu: process.cpuUsage() }
        if (waitMs > 0) await sleep(waitMs)
        if ((leftCount -= count) > 0 || signal.aborted) return
        const { user, system } = process.cpuUsage(start.cpu)
        result = { elapsedMs: performance.now() - start.ms, cpuMicroseconds: user + system }
        stop.abort()
      }
      await using consumer = client.consumer({ group, topics: [topic], from: 'beginning' })
      if (mode === 'runBatches') await consumer.runBatches(({ length }) => handle(length), { signal })
      else if (mode === 'run') await consumer.run(() => handle(1), { signal })
      else await consumer.run(() => handle(1), { signal, orderByKey: true, concurrency: CONCURRENCY })
      return result!
    },
  }
}
