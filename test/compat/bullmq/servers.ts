/** A Redis server and a broker for one test file. Without `redis-server`, which install.sh installs, the file fails. */
import { Redis } from 'ioredis'
import { afterAll } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

export async function startServers() {
  const [port] = await reservePorts(1)
  const flags = ['--bind', '127.0.0.1', '--port', String(port), '--save', '', '--appendonly', 'no']
  const server = new LineProcess('redis-server', [...flags, '--dir', temporaryDirectory('redis')])
  await server.line((line) => line.includes('Ready to accept connections'))
  const broker = await BrokerProcess.start({
    directory: temporaryDirectory('bullmq'),
    settings: { 'offsets.topic.num.partitions': '1' },
  })
  const redisUrl = `redis://127.0.0.1:${port}`
  const redis = new Redis(redisUrl, { maxRetriesPerRequest: null })
  const client = new Client({ bootstrap: broker.bootstrap, logger: silentLogger })
  afterAll(async () => {
    await Promise.all([client.close(), redis.quit()])
    await Promise.all([broker.kill(), server.kill('SIGKILL')])
  })
  return { redis, redisUrl, client, bootstrap: broker.bootstrap }
}
