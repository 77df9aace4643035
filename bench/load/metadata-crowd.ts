/** Clients that all connect, ask for the metadata of every topic and leave, as they do after a failover. */
import { connect } from 'node:net'

/** The length, then Metadata version 8 without a client ID, for all topics. */
const REQUEST = Buffer.from('00000011' + '0003' + '0008' + '00000001' + 'ffff' + 'ffffffff' + '000000', 'hex')

/** Resolves when each has its whole response. @param bootstrap - The clients are spread over these brokers. */
export async function askForMetadata(bootstrap: string, clientCount: number): Promise<void> {
  const addresses = bootstrap.split(',')
  await Promise.all(
    Array.from({ length: clientCount }, (_, index) => ask(addresses[index % addresses.length]!)),
  )
}

async function ask(address: string): Promise<void> {
  const [host, port] = address.split(':') as [string, string]
  const socket = connect({ host, port: Number(port), noDelay: true })
  socket.write(REQUEST)
  let leftBytes: number | null = null
  for await (const bytes of socket as AsyncIterable<Buffer>) {
    leftBytes = (leftBytes ?? bytes.readInt32BE(0) + 4) - bytes.length
    if (leftBytes === 0) return
  }
  throw new Error(`Cannot get the metadata from ${address}: the connection closed`)
}
