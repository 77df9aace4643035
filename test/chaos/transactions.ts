/** Runs the transactional workload of test/support/transaction-load.ts against real processes. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Prng } from '../../src/env/sim/prng.ts'
import type { Client } from '../../src/index.ts'
import { TransactionLoad } from '../support/transaction-load.ts'

/** Small enough for several compaction passes between two faults. */
export const TABLE_SEGMENT_BYTES = 4096
/** A transaction costs about as much as this many plain sends. */
const SENDS_PER_TRANSACTION = 5

/** @param clients - One writer for each, by name. */
export function startTransactions(
  clients: Record<string, Client>,
  reader: Client,
  seed: number,
  pauseMs: number,
): TransactionLoad {
  const writers = Object.entries(clients).map(([name, client]) => ({
    name,
    client,
    random: new Prng(String(seed), `transactions of ${name}`),
    commitsOffsets: true,
    producer: { transactionTimeoutMs: 5000, deliveryTimeoutMs: 10_000 },
    pause: () => sleep(SENDS_PER_TRANSACTION * pauseMs),
  }))
  return new TransactionLoad({ writers, reader, partitionBytesMax: 4096, sleep })
}
