/** One connection to a broker. A request is written once for all versions: see `forVersion`. */
import { nodeEnv } from '../../../src/env/node/index.ts'
import { apis } from '../../../src/protocol/apis.ts'
import { decodeResponse, encodeRequest } from '../../../src/protocol/frame.ts'
import { hasVersion } from '../../../src/protocol/schema/versions.ts'
import { RawClient } from '../../support/raw-client.ts'

/**
 * Stand-ins for 2^63-1, -2^63 and 2^53+1. They are exchanged in the encoded frames, so that the suite sends and checks the exact
 * bytes however our codec represents these values.
 */
export const LONG_MAX = 7_777_777_777_777_777
export const LONG_MIN = -LONG_MAX
export const BEYOND_DOUBLE = 6_666_666_666_666_666
const STAND_INS = [
  [int64(BigInt(BEYOND_DOUBLE)), int64(2n ** 53n + 1n)],
  [int64(BigInt(LONG_MAX)), int64(2n ** 63n - 1n)],
  [int64(BigInt(LONG_MIN)), int64(-(2n ** 63n))],
]

/** The result of a request after which the broker closed the connection. */
export const DISCONNECTED = { errorCode: 'disconnected' }

const RESPONSE_TIMEOUT_MS = 90_000
const CONNECT_OPTIONS = { timeoutMs: 60_000, messageBytesMax: 2 ** 26, sendHighWaterBytes: 2 ** 24 }
const { network } = nodeEnv()

export async function connect(url) {
  return new RawClient(await network.connect(url, CONNECT_OPTIONS))
}

export async function exchange(client, api, version, body) {
  const request = forVersion(apis[api].request.shape, version, body)
  const frame = Buffer.concat(encodeRequest(api, version, 1, 'differential', request))
  for (const [standIn, real] of STAND_INS) replaceBytes(frame, standIn, real)
  client.send(frame)
  if (api === 'Produce' && request.acks === 0) return {}
  const received = await new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`No response to ${api} v${version}`)),
      RESPONSE_TIMEOUT_MS,
    )
    client
      .receive()
      .then(resolve, () => resolve(null))
      .finally(() => clearTimeout(timer))
  })
  if (received === null) return DISCONNECTED
  const response = Buffer.from(received)
  // The only response that echoes such a value.
  if (api === 'OffsetFetch') for (const [standIn, real] of STAND_INS) replaceBytes(response, real, standIn)
  return decodeResponse(api, version, response).body
}

/** Drops the fields that the version lacks, and gives omitted fields their default. */
export function forVersion(shape, version, struct) {
  const convert = (field, value) => {
    if (value === null || value === undefined) return value
    if (field.kind === 'array') return value.map((item) => convert(field.items, item))
    return field.kind === 'struct' ? forVersion(field.shape, version, value) : value
  }
  return Object.fromEntries(
    Object.entries(shape).map(([name, field]) => {
      const isSent = hasVersion(field.versions, version) && struct[name] !== undefined
      return [name, isSent ? convert(field, struct[name]) : field.fallback]
    }),
  )
}

function replaceBytes(buffer, from, to) {
  for (let at = buffer.indexOf(from); at >= 0; at = buffer.indexOf(from, at + from.length)) buffer.set(to, at)
}

function int64(value) {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(value)
  return bytes
}
