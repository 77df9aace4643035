import { expect, it } from 'vitest'
import { joinBytes } from '../../../src/bytes/join-bytes.ts'
import { encodeResponse } from '../../../src/protocol/frame.ts'
import { reuse } from '../../../src/protocol/schema/reused-arrays.ts'

it.each([1, 300])('encodes %d reused partitions once per version, to the same bytes', (count) => {
  let readCount = 0
  const partitions = Array.from({ length: count }, (_, partitionIndex) => ({
    ...{ errorCode: 0, partitionIndex, replicaNodes: [1, 2], isrNodes: [1] },
    get leaderId() {
      return ++readCount && 1
    },
  }))
  const encode = (version, items) =>
    joinBytes(
      encodeResponse('Metadata', version, 1, {
        brokers: [],
        topics: [{ errorCode: 0, name: 't', partitions: items }],
      }),
    )
  const reused = reuse([...partitions])
  for (const version of [0, 5, 8, 9, 12, 13, 0]) {
    const expected = encode(version, partitions)
    readCount = 0
    expect([encode(version, reused), encode(version, reused)]).toEqual([expected, expected])
    expect(readCount).toBe(count)
  }
})
