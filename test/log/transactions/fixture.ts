/** A log with transactional producers, and a `read_committed` consumer that filters as Kafka's Java client does. */
import { readStable } from '../../../src/log/read/read-stable.ts'
import { isControl, isTransactional, readBatchHeader } from '../../../src/records/batch-header.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { buildEndTransactionMarker, readMarkerAt } from '../../../src/records/control-batch.ts'
import { splitBatches } from '../../../src/records/fetched-batches.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'
import { keyedBatch } from '../cleanup/compaction-model.ts'
import { LogFixture } from '../fixture.ts'
import { readAll } from '../support.ts'

const CODECS = new CodecSet()

/** The `key=value` of each record of one fetch response that a consumer returns. */
export function committedIn(
  bytes: Uint8Array,
  aborted: readonly { producerId: number; firstOffset: number }[],
) {
  const pending = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset)
  const skipped = new Set<number>()
  const found: string[] = []
  for (const batch of splitBatches(bytes)) {
    const { attributes, baseOffset, producerId } = readBatchHeader(batch)
    while (pending.length > 0 && pending[0]!.firstOffset <= baseOffset)
      skipped.add(pending.shift()!.producerId)
    if (readMarkerAt(batch, 0)?.verdict === 'abort') skipped.delete(producerId)
    if (isControl(attributes) || (isTransactional(attributes) && skipped.has(producerId))) continue
    for (const { key, value } of decodeRecords(batch, CODECS))
      found.push(`${Buffer.from(key!).toString()}=${Buffer.from(value ?? []).toString()}`)
  }
  return found
}

/** `1:a=x` is a record of producer 1, `1:a=` a tombstone, `1:commit` and `1:abort` are markers, and `a=x` has no producer. */
export function batchOf(step: string, nextSequence: (producerId: number) => number, producerEpoch = 0) {
  const [, producer, key, value] = /^(?:(\d+):)?(\w+)=?(\w+)?$/.exec(step)!
  const producerId = Number(producer)
  if (key === 'commit' || key === 'abort')
    return buildEndTransactionMarker({
      verdict: key,
      producerId,
      producerEpoch,
      coordinatorEpoch: 5,
      timestampMs: 1000,
    })
  const records = [{ key: key!, value: value ?? null }]
  if (producer === undefined) return keyedBatch(records)
  return keyedBatch(records, { producerId, baseSequence: nextSequence(producerId), isTransactional: true })
}

export class TransactionFixture extends LogFixture {
  get lastStableOffset() {
    return this.log.lastStableOffset(this.log.logEndOffset)
  }

  /** Appends one batch, of one offset, for each step of `batchOf`. */
  enqueue(steps: string) {
    for (const step of steps.split(' ')) {
      const batch = batchOf(step, (id) => (this.log.producers().find(id)?.lastSequence ?? -1) + 1)
      const result = this.log.appendAsLeader(batch, readBatchHeader(batch), 0)
      if (result.kind !== 'appended') throw new Error(`Cannot append ${step}: ${JSON.stringify(result)}`)
    }
  }

  async write(steps: string) {
    this.enqueue(steps)
    await this.append()
  }

  async read(offset = this.log.logStartOffset, bytesMax = 10_000) {
    const found: string[] = []
    for (;;) {
      const slice = await this.run(readStable(this, offset, bytesMax, true))
      if (slice.bytes === 0) return found.join(' ')
      found.push(...committedIn(Buffer.concat(slice.chunks), slice.abortedTransactions!))
      offset = slice.endOffset
    }
  }

  async markerOffsets() {
    const headers = [...splitBatches(await this.run(readAll(this.log)))].map((batch) =>
      readBatchHeader(batch),
    )
    return headers.filter(({ attributes }) => isControl(attributes)).map(({ baseOffset }) => baseOffset)
  }

  async paths(suffix: string) {
    const { directory } = this.log
    const names = await this.run(this.node.env.files.list(directory))
    return names.filter((name) => name.endsWith(suffix)).map((name) => `${directory}/${name}`)
  }
}
