/** Reads what another client has written, and sends single requests. */
import { nodeEnv } from '../../../src/env/node/index.ts'
import { RawClient } from '../../support/raw-client.ts'

/** The values in a topic, ordered by partition and offset. */
export async function readValues(client, topic, isolation = 'read_committed') {
  await using consumer = client.consumer({ topics: [topic], from: 'beginning', untilEnd: true, isolation })
  const partitions = []
  for await (const { partition, value } of consumer)
    (partitions[partition] ??= []).push(Buffer.from(value).toString())
  return partitions.flat()
}

export async function request(address, api, version, body) {
  const options = { timeoutMs: 10_000, messageBytesMax: 2 ** 24, sendHighWaterBytes: 2 ** 20 }
  const client = new RawClient(await nodeEnv().network.connect(`tcp://${address}`, options))
  try {
    return await client.call(api, version, body)
  } finally {
    client.close()
  }
}
