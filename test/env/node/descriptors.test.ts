/** Clients cannot take the file descriptors that logs and peers need. */
import { EventEmitter } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Descriptors, processDescriptors } from '../../../src/env/node/descriptors.ts'
import { listen } from './support.ts'

class FakeSocket extends EventEmitter {
  isDestroyed = false

  destroy() {
    this.isDestroyed = true
    this.emit('close')
  }
}

function accept(descriptors) {
  const socket = new FakeSocket()
  descriptors.accept(socket)
  return socket
}

function connectClients(descriptors, count) {
  return Array.from({ length: count }, () => {
    const socket = accept(descriptors)
    if (!descriptors.admitClient(socket)) socket.destroy()
    return socket
  }).filter(({ isDestroyed }) => !isDestroyed)
}

test('clients may use what files do not, up to the reserve', () => {
  const descriptors = new Descriptors(() => 1024)
  descriptors.fileCount = 20

  const clients = connectClients(descriptors, 1200)

  expect(clients).toHaveLength(876)
  expect(descriptors.filesMax).toBe(52)
  clients[0].destroy()
  expect(connectClients(descriptors, 2)).toHaveLength(1)
})

test('silent newcomers displace each other, but neither a client nor a peer', () => {
  const descriptors = new Descriptors(() => 1024)
  const clients = connectClients(descriptors, 1200)
  const peer = accept(descriptors)
  descriptors.keep(peer)

  const silent = Array.from({ length: 500 }, () => accept(descriptors))

  expect(silent.filter(({ isDestroyed }) => !isDestroyed)).toEqual(silent.slice(-32))
  expect([...clients, peer].some(({ isDestroyed }) => isDestroyed)).toBe(false)
})

test('nothing is refused without a limit', () => {
  expect(connectClients(new Descriptors(() => Infinity), 2000)).toHaveLength(2000)
})

test('a listener that is short of descriptors refuses new clients, and serves connected ones and probes', async () => {
  const { open, log } = await listen()
  const message = '\0\0\0\x01a'
  const connected = await open()
  expect(await connected.ask(message)).toBe(message)
  const isShort = vi.spyOn(processDescriptors, 'isShort', 'get').mockReturnValue(true)
  onTestFinished(() => isShort.mockRestore())

  expect(await (await open()).ask(message)).toBe('closed')
  expect(log.join()).toContain('network.descriptors_reserved')
  expect(await connected.ask(message)).toBe(message)
  expect(await (await open()).ask('GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n')).toContain('200 OK')

  isShort.mockReturnValue(false)
  expect(await (await open()).ask(message)).toBe(message)
})
