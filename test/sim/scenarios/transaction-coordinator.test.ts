/** The transaction coordinator in a cluster of three, with late, repeated and invalid requests (docs/faults.md TX-6 to TX-17). */
import { describe, expect, it } from 'vitest'
import { fetchOffset, logs, RawProducer, startCluster } from '../support/raw-transactions.ts'

describe.each([1, 2])('Transaction protocol %i', (protocol) => {
  it('T2: commits and aborts records and offsets, with one marker for each partition', async () => {
    const cluster = await startCluster()
    const producer = await RawProducer.start(cluster, protocol)
    for (const [offset, isCommit] of [
      [5, true],
      [9, false],
    ]) {
      await producer.write(0, 1, 1)
      expect(await producer.sendOffset(offset)).toBe('NONE')
      expect(await fetchOffset(cluster)).toBe('UNSTABLE_OFFSET_COMMIT')
      expect(await fetchOffset(cluster, false)).toBe(isCommit ? -1 : 5)
      expect(await producer.end(isCommit)).toBe('NONE')
    }
    expect(await logs(cluster)).toEqual(['dCdA', 'ddCddA'])
    expect(await fetchOffset(cluster)).toBe(5)
    expect(producer.producerEpoch).toBe(protocol === 2 ? 2 : 0)
    const metrics = cluster.leader('t').broker.metrics()
    expect(metrics).toContain('millrace_transactions_total{outcome="committed"} 1\n')
    expect(metrics).toContain('millrace_transactional_ids{state="CompleteAbort"} 1\n')
  })
})
