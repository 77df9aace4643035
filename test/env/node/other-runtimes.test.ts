/** Bun and Deno only imitate `onread`, so their sockets stay streams. */
import { Socket } from 'node:net'
import { expect, it, onTestFinished, vi } from 'vitest'
import { DirectReads } from '../../../src/env/node/direct-reads.ts'

function hasReadCallback({ socket }) {
  const field = Object.getOwnPropertySymbols(socket).find(({ description }) => description === 'kBufferCb')
  socket.destroy()
  return typeof socket[field] === 'function'
}

it.each(['node', 'bun', 'deno'])('reads directly only on Node: %s', (runtime) => {
  if (runtime !== 'node') {
    process.versions[runtime] = '1.0.0'
    onTestFinished(() => Reflect.deleteProperty(process.versions, runtime))
  }
  const connect = vi.spyOn(Socket.prototype, 'connect').mockReturnThis()
  onTestFinished(() => connect.mockRestore())
  const to = { host: '127.0.0.1', port: 0 }
  expect(hasReadCallback(DirectReads.connect(to))).toBe(runtime === 'node')
  expect(hasReadCallback(DirectReads.connectTls(to))).toBe(runtime === 'node')
})
