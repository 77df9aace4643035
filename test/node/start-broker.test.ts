/** What a program may tell the broker that it starts. */
import { expect, it } from 'vitest'
import { startBroker } from '../../src/node/start-broker.ts'

it('starts no broker with other settings than it was given, such as those of a test', async () => {
  const flags = new Map([['listeners', { value: 'any://127.0.0.1:0', flag: 'test' }]])
  const options = { flags, ephemeral: true, logLevel: 'silent', settings: { 'num.partitions': '3' } } as const
  await expect(startBroker(options)).rejects.toThrow("unknown option 'settings', expected flags")
})
