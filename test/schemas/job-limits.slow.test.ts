/** A job's limit is its own CPU time, and users take turns on every hop. */
import { expect, it, onTestFinished } from 'vitest'
import { NodeWorker } from '../../src/env/node/node-worker.ts'
import { WorkerLimitError, WorkerStarvedError } from '../../src/env/worker.ts'
import { Client, silentLogger } from '../../src/index.ts'
import { AUTHORIZER, PASSWORD, saslSettings } from '../broker/authorization/support.ts'
import { newClusterId } from '../../src/env/node/launch/cluster-settings.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'
import { proto3 } from './support.ts'

const SERVER = new URL('../../dist/src/env/node/node-worker.js', import.meta.url)
const THREAD = `import { serveJobs } from '${SERVER}'
serveJobs(async (ms) => { while (ms === 'spin'); return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms) })`

it('ends a job for its own CPU time, and tells that from a job that got none', async () => {
  const workerOf = (timeoutMs) =>
    new NodeWorker(() => new URL(`data:text/javascript,${encodeURIComponent(THREAD)}`), {
      cpuMs: 200,
      timeoutMs,
      heapMiB: 64,
    })
  const worker = workerOf(20_000)
  const waiting = worker.run(1500)
  expect(await waiting).toBe('timed-out')
  await expect(worker.run('spin')).rejects.toBeInstanceOf(WorkerLimitError)
  await expect(workerOf(500).run(60_000)).rejects.toBeInstanceOf(WorkerStarvedError)
}, 60_000)

it('serves a user between the slow checks of another, through a broker that does not lead', async () => {
  const ports = await reservePorts(2)
  const shared = {
    ...AUTHORIZER,
    ...saslSettings(['tenant', 'other']),
    'allow.everyone.if.no.acl.found': 'true',
    'cluster.secret': 'a-secret-for-this-test',
    'cluster.id': newClusterId(),
    'controller.quorum.voters': ports.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join(),
  }
  const brokers = await Promise.all(
    ports.map((port, index) =>
      BrokerProcess.forTest({
        port,
        directory: temporaryDirectory('turns'),
        settings: { ...shared, 'node.id': String(index + 1) },
      }),
    ),
  )
  const client = new Client({
    bootstrap: brokers[0].bootstrap,
    logger: silentLogger,
    sasl: { mechanism: 'PLAIN', username: 'admin', password: PASSWORD },
  })
  onTestFinished(() => client.close())
  await client.schemas().register('names', { schema: '"string"' })
  const [{ partitions }] = await client.admin().describeTopics(['__millrace_schemas'])
  const send = async (user, path, body, broker = brokers[2 - partitions[0].leader]) => {
    const headers = {
      authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
      'content-type': 'application/json',
    }
    const response = await fetch(`http://${broker.bootstrap}${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    })
    await response.text()
    return response.status
  }
  const lookUp = () => send('other', '/subjects/names', { schema: '"string"' })
  const fields = Array.from({ length: 2000 }, (_, index) => `map<string, string> a${index} = ${index + 1};`)
  const slow = { schemaType: 'PROTOBUF', schema: proto3(`message Wide { ${fields.join('\n')} }`) }
  await lookUp()
  let doneCount = 0
  const checks = Array.from({ length: 8 }, () =>
    send('tenant', '/compatibility/subjects/wide/versions', slow).then(
      (status) => status === 200 && doneCount++,
    ),
  )
  await Promise.race(checks)
  expect([await lookUp(), doneCount < 6]).toEqual([200, true])
  await Promise.all(checks)

  // The deadline of a request passes while it waits for its user's turn.
  const tenant = new Client({
    bootstrap: brokers[0].bootstrap,
    logger: silentLogger,
    sasl: { mechanism: 'PLAIN', username: 'tenant', password: PASSWORD },
  })
  onTestFinished(() => tenant.close())
  await tenant.schemas().listSubjects()
  const busy = brokers.map((broker) => send('tenant', '/compatibility/subjects/wide/versions', slow, broker))
  let errorCode
  let isBusy = true
  void Promise.allSettled(busy).then(() => (isBusy = false))
  while (isBusy && errorCode === undefined)
    await tenant
      .schemas()
      .check('wide', { schema: '"int"' }, { timeoutMs: 20 })
      .catch((error) => (errorCode = error.errorCode ?? error.code))
  await Promise.all(busy)
  expect([errorCode, await lookUp()]).toEqual([42901, 200])
}, 120_000)
