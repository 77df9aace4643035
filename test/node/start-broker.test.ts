/** What a program may tell the broker that it starts. */
import { Worker } from 'node:worker_threads'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../src/node/start-broker.ts'

it('starts no broker with other settings than it was given, such as those of a test', async () => {
  const flags = new Map([['listeners', { value: 'any://127.0.0.1:0', flag: 'test' }]])
  const options = { flags, ephemeral: true, logLevel: 'silent', settings: { 'num.partitions': '3' } } as const
  await expect(startBroker(options)).rejects.toThrow("unknown option 'settings', expected flags")
})

it('starts no broker on a Node that cannot limit its worker threads', async () => {
  const cpuUsage = Object.getOwnPropertyDescriptor(Worker.prototype, 'cpuUsage')!
  onTestFinished(() => void Object.defineProperty(Worker.prototype, 'cpuUsage', cpuUsage))
  Reflect.deleteProperty(Worker.prototype, 'cpuUsage')
  const flags = new Map([['listeners', { value: 'any://127.0.0.1:0', flag: 'test' }]])
  const started = startBroker({ flags, ephemeral: true, logLevel: 'silent' })
  await expect(started.then((broker) => broker.close())).rejects.toThrow(/too old.* Node 26.1 or later/)
})
