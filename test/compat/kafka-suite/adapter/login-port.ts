// Stands in for a test's principal builder: a plaintext port that logs each connection in as one user.
import { connect, createServer, type Server } from 'node:net'

export interface Login {
  readonly port: number
  readonly targetPort: number
  readonly user: string
}

const SASL_HANDSHAKE = { key: 17, version: 1, lengthSize: 2 }
const SASL_AUTHENTICATE = { key: 36, version: 0, lengthSize: 4 }
/** Frame size, API key, version, correlation ID and an empty client ID. */
const HEADER_SIZE = 14

export function openLoginPort({ port, targetPort, user }: Login): Server {
  return createServer({ noDelay: true }, (client) => {
    const broker = connect({ port: targetPort, host: '127.0.0.1', noDelay: true })
    client.on('error', () => broker.destroy()).on('close', () => broker.end())
    broker.on('error', () => client.destroy()).on('close', () => client.end())
    broker.write(request(SASL_HANDSHAKE, 'PLAIN'))
    broker.once('data', () => {
      broker.write(request(SASL_AUTHENTICATE, `\0${user}\0suite`))
      broker.once('data', () => client.pipe(broker).pipe(client))
    })
  }).listen(port, '127.0.0.1')
}

function request({ key, version, lengthSize }: typeof SASL_HANDSHAKE, body: string): Buffer {
  const bytes = Buffer.alloc(HEADER_SIZE + lengthSize + body.length)
  bytes.writeInt32BE(bytes.length - 4)
  bytes.writeInt16BE(key, 4)
  bytes.writeInt16BE(version, 6)
  bytes.writeIntBE(body.length, HEADER_SIZE, lengthSize)
  bytes.write(body, HEADER_SIZE + lengthSize)
  return bytes
}
