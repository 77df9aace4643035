/** Runs examples/exactly-once.mjs over TCP and WebSocket while its processes and the brokers are killed. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Client, json, silentLogger } from '../../src/index.ts'
import { LineProcess } from '../support/child-process.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const EXAMPLE = join(import.meta.dirname, '../../examples/exactly-once.mjs')
const WAIT_MS = 90_000

it(
  'writes exactly one invoice per order while workers and brokers are killed',
  { timeout: 300_000 },
  async () => {
    const cluster = await ClusterProcesses.forTest({
      directory: temporaryDirectory('exactly-once'),
      settings: {
        'offsets.topic.num.partitions': '3',
        'transaction.state.log.num.partitions': '3',
        'group.consumer.session.timeout.ms': '3000',
        'group.consumer.heartbeat.interval.ms': '300',
      },
    })
    await using client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
    const admin = client.admin()
    await admin.createTopics(['orders', 'invoices'].map((name) => ({ name, partitions: 3 })))

    const addresses = [cluster.bootstrap, cluster.webSocketUrls]
    async function startWorker(index) {
      const worker = new LineProcess(process.execPath, [EXAMPLE, addresses[index].join(), String(index)])
      onTestFinished(() => worker.kill('SIGKILL'))
      await worker.line((line) => line.startsWith('Assigned'))
      return worker
    }

    async function invoices(isolation = 'read_committed') {
      await using consumer = client.consumer({
        topics: ['invoices'],
        from: 'beginning',
        untilEnd: true,
        isolation,
        value: json(),
      })
      const totals = []
      for await (const { value } of consumer) totals.push(value.total)
      return totals.sort((a, b) => a - b)
    }

    const workers = await Promise.all([0, 1].map(startWorker))
    const expected = []
    let isFeeding = true
    const producer = client.producer({ value: json() })
    const feeding = (async () => {
      for (let price = 0; isFeeding; price++) {
        await producer.send({ topic: 'orders', partition: price % 3, value: { quantity: 2, price } })
        expected.push(2 * price)
        await sleep(10)
      }
    })()

    for (const nodeId of cluster.nodeIds) {
      const index = nodeId % workers.length
      const isWriting = async () => {
        const [{ state }] = await admin.describeTransactions([`invoicing-${index}`]).catch(() => [{}])
        return state === 'Ongoing'
      }
      await until('the worker has an open transaction', isWriting, WAIT_MS)
      await Promise.all([workers[index].kill('SIGKILL'), cluster.broker(nodeId).kill()])
      await cluster.broker(nodeId).restart()
      workers[index] = await startWorker(index)
    }
    isFeeding = false
    await feeding

    await until(
      'every order has an invoice',
      async () => new Set(await invoices()).size === expected.length,
      WAIT_MS,
    )
    for (const worker of workers) expect(await worker.kill('SIGTERM')).toEqual({ code: 0, signal: null })
    const states = ['Ongoing', 'PrepareCommit', 'PrepareAbort']
    await until(
      'no transaction is open',
      async () => (await admin.listTransactions({ states })).length === 0,
      WAIT_MS,
    )
    expect(await invoices()).toEqual(expected)
  },
)
