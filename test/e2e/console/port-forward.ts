/** A port forward like `ssh -L`, which counts what the broker sends and can stall large transfers. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'

export async function openPortForward(brokerPort: number) {
  const sockets = new Set()
  const server = createServer((near) => {
    const far = connect(brokerPort, '127.0.0.1')
    let bytes = 0
    for (const socket of [near, far]) sockets.add(socket.on('error', () => undefined)) // A close follows.
    near.on('close', () => far.destroy())
    far.on('close', () => near.end())
    near.pipe(far)
    far.on('data', (chunk) => {
      bytes += chunk.length
      forward.receivedBytes += chunk.length
      near.write(chunk)
      if (bytes > forward.connectionBytesMax) far.pause()
    })
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const forward = {
    port: server.address().port,
    receivedBytes: 0,
    /** A connection that has received more gets nothing further. */
    connectionBytesMax: Infinity,
    close() {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
  return forward
}
