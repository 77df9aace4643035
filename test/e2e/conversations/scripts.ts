/** Generates what a peer writes on one connection: HTTP requests, WebSocket frames and Kafka frames, with pauses and an ending. */
import { encodeRequest } from '../../../src/protocol/frame.ts'

const METHODS = ['GET', 'GET', 'GET', 'POST', 'POST', 'POST', 'PUT', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE']
const PATHS = [
  ...['/', '/', '/', '/healthz', '/readyz', '/metrics', '/console/', '/config', '/subjects', '/subjects/a'],
  ...['/subjects/a/versions', '/topics/a', '/topics/a', '/topics/a/partitions/0', '/topics/a/events'],
  ...['/events?topic=a&key=%ff', '/topics/%', '/subjects/%00%2f', '/console/../x', '//', '/?%'],
]
const OFFERS = ['websocket', 'websocket', 'WebSocket', 'h2c', 'TLS/1.2', 'websocket, h2c', '']
const PROTOCOLS = ['kafka', 'kafka', 'kafka-by-address', 'millrace-peer', 'chat', 'kafka, kafka', ',']
const BODIES = ['{}', '1', '{"schema":"\\"int\\""}', '{"records":[{"value":1}]}', '[', 'x'.repeat(70_000)]
const HEADERS = [
  ...['Accept: text/event-stream', 'Accept: text/event-stream', 'Accept: text/event-stream'],
  ...['Origin: http://localhost', 'Origin: null', 'Referer: http://a/', 'User-Agent: Mozilla/5.0'],
  ...['Last-Event-ID: AAAA', 'Idempotency-Key: k', 'X-Forwarded-For: a', 'Accept-Encoding: gzip'],
  ...['Expect: 100-continue', 'Authorization: Bearer a.b.c', 'Authorization: Basic ====', 'TE: trailers'],
]
/** With one of these, a request may get no response. */
const BROKEN_HEADERS = [
  ...['Content-Length: -1', 'Content-Length: 99999999999999999999', 'Content-Length: 3', 'Expect: more'],
  ...['Transfer-Encoding: gzip', 'No colon', ' folded: a', 'A: \0', `A: ${'a'.repeat(20_000)}`],
  Array.from({ length: 120 }, (_, index) => `X-${index}: a`).join('\r\n'),
]
const BROKEN_LINES = [
  'CONNECT a:1 HTTP/1.1',
  'PRI * HTTP/2.0',
  'GET /',
  'OPTIONS * HTTP/1.1',
  'GET http://[ HTTP/1.1',
]

const UPGRADE_START = 'GET / HTTP/1.1\r\nHost: localhost:9092'

const latin1 = (text) => Buffer.from(text, 'latin1')
const randomBytes = (random, count) => Buffer.from(Array.from({ length: count }, () => random.below(256)))

function chunked(random, body) {
  const middle = random.below(body.length)
  const chunks = [body.slice(0, middle), body.slice(middle)].filter((chunk) => chunk !== '')
  const extension = random.pick(['', '', ';a=b'])
  const text = chunks.map((chunk) => `${chunk.length.toString(16)}${extension}\r\n${chunk}\r\n`).join('')
  return `${text}0\r\n${random.pick(['', '', 'A: b\r\n'])}\r\n`
}

function offerHeaders(random, offer) {
  return [
    `Connection: ${random.pick(['Upgrade', 'keep-alive, Upgrade'])}`,
    `Upgrade: ${offer}`,
    `Sec-WebSocket-Version: ${random.pick([13, 13, 13, 13, 7])}`,
    'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
    `Sec-WebSocket-Protocol: ${random.pick(PROTOCOLS)}`,
  ]
}

/** The head and the body are separate parts, because most faults lie in the time between them. */
function httpRequest(random, login, isBroken) {
  const line = `${random.pick(METHODS)} ${random.pick(PATHS)} HTTP/1.${random.chance(0.9) ? 1 : 0}`
  const lines = [isBroken && random.chance(0.3) ? random.pick(BROKEN_LINES) : line]
  if (!isBroken || random.chance(0.9))
    lines.push(`Host: ${random.pick(['127.0.0.1', 'localhost', 'a.example'])}`)
  if (isBroken && random.chance(0.7)) lines.push(random.pick(BROKEN_HEADERS))
  if (random.chance(0.4)) lines.push(...offerHeaders(random, random.pick(OFFERS)))
  else if (random.chance(0.2)) lines.push('Connection: close')
  if (login !== null && random.chance(0.6))
    lines.push(`Authorization: Basic ${btoa(`${login.username}:${login.password}`)}`)
  lines.push(...new Set(Array.from({ length: random.below(3) }, () => random.pick(HEADERS))))
  let body = random.chance(line.startsWith('P') ? 0.9 : 0.2) ? random.pick(BODIES) : ''
  if (body !== '') {
    const isChunked = line.endsWith('1.1') && random.chance(0.4)
    lines.push('Content-Type: application/json')
    lines.push(isChunked ? 'Transfer-Encoding: chunked' : `Content-Length: ${body.length}`)
    if (isChunked) body = chunked(random, body)
  }
  return [latin1(`${lines.join('\r\n')}\r\n\r\n`), latin1(body)]
}

/** A login, in either form or out of order, and then requests. */
function kafkaMessages(random, login, requests) {
  const message = (api, version, body) => Buffer.concat(encodeRequest(api, version, 1, 'talk', body))
  const messages = random.chance(0.5) ? [message('ApiVersions', 0, {})] : []
  if (random.chance(login === null ? 0.1 : 0.9)) {
    const mechanism = random.pick(['PLAIN', 'PLAIN', 'PLAIN', 'SCRAM-SHA-256', 'OAUTHBEARER', 'GSSAPI'])
    const others = ['n,,n=admin,r=abc', 'n,a=,n==2,r=', 'n,,\x01auth=Bearer a.b.c\x01\x01', '\0\0', '\x01']
    const isRight = login !== null && mechanism === 'PLAIN' && random.chance(0.9)
    const authBytes = latin1(isRight ? `\0${login.username}\0${login.password}` : random.pick(others))
    const version = random.below(2)
    messages.push(message('SaslHandshake', version, { mechanism }))
    messages.push(version === 0 ? authBytes : message('SaslAuthenticate', random.below(3), { authBytes }))
  }
  for (let count = random.below(4); count >= 0; count--)
    messages.push(
      random.chance(0.9) ? requests.next(random).frame : randomBytes(random, 1 + random.below(40)),
    )
  return messages
}

function webSocketFrame(random, first, payload) {
  const key = random.chance(0.5) ? Buffer.alloc(4) : randomBytes(random, 4)
  const length = payload.length < 126 ? [payload.length] : [126, payload.length >> 8, payload.length & 0xff]
  const header = Buffer.from([first, 0x80 | length[0], ...length.slice(1)])
  return Buffer.concat([header, key, payload.map((byte, index) => byte ^ key[index % 4])])
}

function webSocketFrames(random, message) {
  const frame = (first, payload) => webSocketFrame(random, first, payload)
  const control = random.chance(0.2)
    ? [frame(random.pick([0x89, 0x8a, 0x88, 0x81]), randomBytes(random, 2))]
    : []
  if (random.chance(0.7)) return [frame(0x82, message), ...control]
  const middle = random.below(message.length)
  return [frame(0x02, message.subarray(0, middle)), ...control, frame(0x80, message.subarray(middle))]
}

function withLength(message) {
  const length = Buffer.alloc(4)
  length.writeInt32BE(message.length)
  return Buffer.concat([length, message])
}

function partsOf(random, kind, login, requests, isBroken) {
  if (kind === 'kafka') return kafkaMessages(random, login, requests).map(withLength)
  const count = kind === 'http' ? random.pick([1, 1, 2, 3, 8]) : random.pick([0, 0, 0, 1])
  const parts = Array.from({ length: count }, () => httpRequest(random, login, isBroken)).flat()
  if (kind === 'http') return parts
  const upgrade = [UPGRADE_START, ...offerHeaders(random, 'websocket')]
  const frames = kafkaMessages(random, login, requests).flatMap((each) => webSocketFrames(random, each))
  return [...parts, latin1(`${upgrade.join('\r\n')}\r\n\r\n`), ...frames]
}

/**
 * @returns `steps`: bytes to write, or a pause in ms. `awaitsResponse`: it is one valid HTTP request, or begins with a valid upgrade, which must get a response.
 *   `upgrade`: that upgrade request.
 */
export function generateScript(random, login, requests) {
  const kind = random.pick(['http', 'http', 'http', 'websocket', 'kafka'])
  const isBroken = random.chance(0.3)
  const parts = partsOf(random, kind, login, requests, isBroken)
  const steps = []
  for (const part of parts.filter(({ length }) => length > 0)) {
    if (isBroken && random.chance(0.2)) part[random.below(part.length)] = random.below(256)
    const splitAt = random.chance(0.3) ? random.below(part.length) : 0
    if (splitAt > 0) steps.push(part.subarray(0, splitAt), 1 + random.below(5))
    steps.push(part.subarray(splitAt))
    if (random.chance(0.5)) steps.push(1 + random.below(20))
  }
  if (isBroken && random.chance(0.3)) steps.length = 1 + random.below(steps.length)
  return {
    steps,
    awaitsResponse:
      !isBroken && (kind === 'http' ? parts.length === 2 : String(parts[0]).startsWith(UPGRADE_START)),
    upgrade: kind === 'websocket' ? parts[0] : null,
    reads: random.chance(0.9),
    ending: random.pick(['half-close', 'half-close', 'close', 'reset']),
  }
}
