/** Connections to an object store count as descriptors of the process. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, it, onTestFinished, vi } from 'vitest'
import { processDescriptors } from '../../../src/env/node/descriptors.ts'
import { nodeEnv } from '../../../src/env/node/index.ts'
import { isolateAwsSdk } from '../../support/minio.ts'

it.each([
  [false, 30],
  [true, 8],
])('if descriptors are short: %s, 30 reads open %d connections', async (isShort, count) => {
  isolateAwsSdk()
  const short = vi.spyOn(processDescriptors, 'isShort', 'get').mockReturnValue(isShort)
  const add = vi.spyOn(processDescriptors, 'add')
  onTestFinished(() => [short, add].forEach((spy) => spy.mockRestore()))
  // The first requests are held until the expected number is in flight.
  const responses = []
  const server = createServer((_, response) => {
    response.setHeader('ETag', '"1"')
    if (responses.push(response) === count) for (const held of responses) held.end('x')
    else if (responses.length > count) response.end('x')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const store = nodeEnv().openObjectStore({
    url: 's3://bucket/prefix',
    endpoint: `http://127.0.0.1:${server.address().port}`,
    region: 'us-east-1',
    accessKeyId: 'test',
    secretAccessKey: 'test',
  })
  onTestFinished(async () => {
    await store.close()
    server.close()
  })
  await Promise.all(Array.from({ length: 30 }, (_, index) => store.get(`key-${index}`)))
  expect(add).toHaveBeenCalledTimes(count)
})
