/** Webhooks and CloudEvents as their senders post them, over real sockets. */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { Client, startBroker } from '../../src/index.ts'

const ID = 'millrace-deduplication-id'
const FORM = { 'content-type': 'application/x-www-form-urlencoded' }
const NDJSON = { 'content-type': 'application/x-ndjson' }
const GZIP = { 'content-encoding': 'gzip' }
const sign = (bytes) => createHmac('sha256', 'secret').update(bytes).digest('hex')
let broker, client, bootstrap
let topicCount = 0

beforeAll(async () => {
  const flags = flagsOf({
    listeners: 'any://127.0.0.1:0',
    'http.gateway.enable': true,
    'http.gateway.post.topics': '*',
    'http.gateway.stream.topics': '*',
  })
  broker = await startBroker({ ephemeral: true, logTo: () => undefined, flags })
  bootstrap = `127.0.0.1:${broker.listeners[0].port}`
  client = new Client({ bootstrap })
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

async function start(partitions = 1, configs = {}) {
  const topic = `hooks-${topicCount++}`
  await client
    .admin()
    .createTopics([{ name: topic, partitions, configs: { 'deduplication.window.ms': 60_000, ...configs } }])
  return {
    async options(query, headers) {
      const sent = request(`http://${bootstrap}/topics/${topic}?${query}`, {
        method: 'OPTIONS',
        headers,
        agent: false,
      })
      const [response] = await once(sent.end(), 'response')
      response.resume()
      return { status: response.statusCode, ...response.headers }
    },
    async post(query, body, headers = {}) {
      const options = {
        method: 'POST',
        headers: { 'content-type': 'application/json', ...headers },
        agent: false,
      }
      const sent = request(`http://${bootstrap}/topics/${topic}?${query}`, options).end(Buffer.from(body))
      const [response] = await once(sent, 'response')
      return { status: response.statusCode, ...JSON.parse(await text(response)) }
    },
    /** With one character for each byte. */
    async stored() {
      const records = []
      const latin1 = (bytes) => bytes && Buffer.from(bytes).toString('latin1')
      for await (const { key, value, headers } of client.consumer({
        topics: [topic],
        from: 'beginning',
        untilEnd: true,
      }))
        records.push({
          key: latin1(key),
          value: latin1(value),
          headers: Object.fromEntries(headers.map((header) => [header.key, latin1(header.value)])),
        })
      return records
    },
  }
}

const duplicatesOf = ({ offsets }) => offsets.map(({ duplicate }) => duplicate === true)

describe('a webhook', () => {
  it('of GitHub keeps what verifies its signature, no other header, and is written once', async () => {
    const { post, stored } = await start(3)
    const body = 'payload=%7B%22zen%22%3A+%22%C3%A9%22%7D'
    const kept = { 'x-github-event': 'ping', 'x-hub-signature-256': `sha256=${sign(body)}` }
    const headers = {
      ...FORM,
      ...kept,
      'x-github-delivery': 'd-1',
      cookie: 'a=b',
      authorization: 'Basic eDp5',
    }
    const query = 'body=raw&keep=X-GitHub-Event,x-absent&keep=x-hub-signature-256&idHeader=X-GitHub-Delivery'
    const replies = [await post(query, body, headers), await post(query, body, headers)]
    expect(replies.map(duplicatesOf)).toEqual([[false], [true]])
    expect(await stored()).toEqual([{ key: null, value: body, headers: { ...kept, [ID]: 'd-1' } }])
  })

  it('of Stripe is a duplicate by its field, although its signature and Idempotency-Key are new', async () => {
    const { post, stored } = await start(3)
    const body = '{\n  "id": "evt_1",\n  "amount": 1.50\n}'
    for (const time of [1, 2]) {
      const headers = {
        'stripe-signature': `t=${time},v1=${sign(`${time}.${body}`)}`,
        'idempotency-key': `${time}`,
      }
      await post('body=raw&keep=stripe-signature&idField=id', body, headers)
    }
    const [{ value, headers }, ...others] = await stored()
    expect([headers, others]).toEqual([
      { 'stripe-signature': `t=1,v1=${sign(`1.${value}`)}`, [ID]: 'evt_1' },
      [],
    ])
  })

  it.each([
    [
      'idField=data.items.0.id',
      '{"data":{"items":[{"id":12345678901234567890}]}}',
      {},
      '12345678901234567890',
    ],
    ['idField=a.b', '{"a.b":"flat"}', {}, 'flat'],
    ['body=raw&idField=MessageId', '{"MessageId":"m"}', { 'content-type': 'text/plain' }, 'm'],
    ['body=raw&idField=Sid&idField=Status', 'Status=on+hold&Sid=SM1', FORM, 'SM1\non hold'],
    ['body=raw&idField=id', '{"id":"sent by curl -d"}', FORM, 'sent by curl -d'],
    ['idHeader=x-shop&idField=id', '{"id":7}', { 'x-shop': 's' }, 's\n7'],
    ['body=raw&keep=content-encoding&idField=id', gzipSync('{"id":"z"}'), GZIP, 'z'],
  ])('with %s has its ID', async (query, body, headers, id) => {
    const { post, stored } = await start()
    await post(query, body, headers)
    expect(await stored()).toMatchObject([
      { value: Buffer.from(body).toString('latin1'), headers: { [ID]: id } },
    ])
  })

  it('keeps any bytes, and is decompressed unless its encoding is kept', async () => {
    const { post, stored } = await start()
    const bytes = Buffer.from([0, 0xff, 0xfe, 10])
    await post('body=raw&keep=x-name', bytes, { 'content-type': 'image/png', 'x-name': '\xe9' })
    await post('body=raw', '')
    await post('body=raw', gzipSync(bytes), GZIP)
    await post('', gzipSync('[1 ]'), { 'content-encoding': 'X-GZip' })
    await post('body=raw&keep=content-encoding', 'opaque', { 'content-encoding': 'br' })
    expect((await stored()).map(({ value, headers }) => [value, headers])).toEqual([
      ['\0\xff\xfe\n', { 'x-name': '\xe9' }],
      ['', {}],
      ['\0\xff\xfe\n', {}],
      ['[1 ]', {}],
      ['opaque', { 'content-encoding': 'br' }],
    ])
  })

  it('in NDJSON has a record for each line, each with its own ID', async () => {
    const { post, stored } = await start()
    const lines = (...ids) => ids.map((id) => `{"id": "${id}"}\r\n\n`).join('')
    expect(duplicatesOf(await post('idField=id', gzipSync(lines('a', 'b')), { ...NDJSON, ...GZIP }))).toEqual(
      [false, false],
    )
    const { status, offsets } = await post('idField=id', lines('b', 'c', 'c'), NDJSON)
    expect([status, offsets.map(({ offset }) => offset), duplicatesOf({ offsets })]).toEqual([
      200,
      [1, 2, 2],
      [true, false, true],
    ])
    for (const isDuplicate of [false, true])
      expect(duplicatesOf(await post('idHeader=x-id', '1\n2', { ...NDJSON, 'x-id': 'x' }))).toEqual([
        isDuplicate,
        isDuplicate,
      ])
    await post('body=raw', '3\n4\n', NDJSON)
    expect((await stored()).map(({ value }) => value)).toEqual([
      ...['{"id": "a"}', '{"id": "b"}', '{"id": "c"}', '1', '2', '3\n4\n'],
    ])
  })

  it('takes an ID after a byte order mark, and a structured CloudEvent that is not JSON', async () => {
    const { post, stored } = await start()
    await post('body=raw&idField=id', '\uFEFF{"id":"a"}')
    await post('', 'avro', { 'content-type': 'application/cloudevents+avro' })
    expect(await stored()).toMatchObject([{ headers: { [ID]: 'a' } }, { value: 'avro' }])
  })

  it('keeps the time of the request, and headers that only resemble credentials', async () => {
    const { post, stored } = await start()
    const kept = { 'paypal-auth-algo': 'SHA256withRSA', 'x-event-key': 'repo:push', 'x-author': 'a' }
    const query = `body=raw&keep=millrace-received-at,${Object.keys(kept)}&bodySHA256=${sign('')}`
    const beforeMs = Date.now()
    expect(await post(query, '1', { ...kept, 'millrace-received-at': '1' })).toMatchObject({ status: 200 })
    const [{ headers }] = await stored()
    expect(headers).toMatchObject(kept)
    expect(Number(headers['millrace-received-at'])).toBeGreaterThan(beforeMs - 1000)
  })

  it('is refused whole for bad input, and never stores a credential', async () => {
    const { post, stored } = await start()
    const secrets = [
      'Authorization',
      'proxy-authorization',
      'cookie',
      'x-api-key',
      'x-gitlab-token',
      'x-hook-secret',
      'cf-webhook-auth',
      'aeg-sas-key',
      'x-functions-key',
      'ocp-apim-subscription-key',
      'x-auth-key',
      'authentication',
    ]
    for (const [status, cause, query, body, headers] of [
      ...secrets.flatMap((name) =>
        ['keep', 'idHeader'].map((use) => [400, 'credential', `${use}=${name}`, '1']),
      ),
      [400, 'header names', 'keep=x-*', '1'],
      [400, 'header names', 'keep=', '1'],
      [400, 'own headers', 'keep=millrace-not-before', '1'],
      [400, 'body must be raw', 'body=exact', '1'],
      [400, 'needs body=raw', 'keep=content-encoding', '1'],
      [400, 'REST Proxy', 'idField=id', '{}', { 'content-type': 'application/vnd.kafka.json.v2+json' }],
      [400, 'field name', 'idField=', '1'],
      [400, 'has no ID', 'idHeader=x-id', '1'],
      [400, 'has no ID', 'idField=id', '{"id":null}'],
      [400, 'has no ID', 'idField=id', '{"id":""}'],
      [400, 'has no ID', 'idField=id', '{"id":{}}'],
      [400, 'has no ID', 'idField=constructor.name', '{}'],
      [400, 'has no ID', 'idField=id.length', '{"id":[]}'],
      [400, 'has no ID', 'idField=id', '{"id":1}\n{}', NDJSON],
      [400, 'UTF-8', 'idField=id', '{"id":"\\ud800"}'],
      [400, 'UTF-8', 'body=raw&idField=id', 'id=%F6', FORM],
      [400, 'multipart', 'body=raw&idField=id', 'x', { 'content-type': 'multipart/form-data' }],
      [400, 'line feed', 'idField=id', '{"id":"a\\n1"}'],
      [400, 'more than 250', 'idField=id', `{"id":"${'x'.repeat(251)}"}`],
      [400, 'only the gateway', 'header=millrace-received-at:1', '1'],
      [400, 'own headers', 'idHeader=millrace-received-at', '1'],
      [400, 'not valid JSON', 'body=raw&idField=id', '<xml/>', { 'content-type': 'text/xml' }],
      [400, 'line 2', '', '1\n{', NDJSON],
      [400, 'gzip', 'body=raw', 'plain', GZIP],
      [400, 'gzip', 'body=raw', gzipSync('x'.repeat(99)).subarray(0, 15), GZIP],
      [413, 'decompresses', 'body=raw', gzipSync(Buffer.alloc(3_000_000)), GZIP],
      [415, 'body=raw', '', 'a=b', FORM],
      [415, 'Content-Encoding', 'body=raw', '1', { 'content-encoding': 'br' }],
      [422, '1 to 10000', '', '\n', NDJSON],
      [422, '1 to 10000', '', '1\n'.repeat(10_001), NDJSON],
      [422, 'would add', 'keep=x-long', '1\n'.repeat(1000), { ...NDJSON, 'x-long': 'x'.repeat(3000) }],
      [403, 'origin', 'body=raw', 'a=b', { ...FORM, origin: 'https://elsewhere.example' }],
    ])
      expect
        .soft(await post(query, body, headers), query)
        .toMatchObject({ status, message: expect.stringContaining(cause) })
    expect(await stored()).toEqual([])
  })
})

describe('a CloudEvent', () => {
  const EVENT = { 'ce-specversion': '1.0', 'ce-id': '41', 'ce-type': 'order.refunded', 'ce-source': '/shop' }
  const STORED = { ce_specversion: '1.0', ce_id: '41', ce_type: 'order.refunded', ce_source: '/shop' }

  it('in binary mode follows the Kafka binding', async () => {
    const { post, stored } = await start()
    const extensions = {
      'ce-subject': 'Euro%20%E2%82%AC',
      'ce-quoted': '"a \\"b\\""',
      'ce-rate': '5%',
      'ce-partitionkey': 'k',
    }
    await post('', '<order/>', { ...EVENT, ...extensions, 'content-type': 'text/xml', cookie: 'a=b' })
    await post('key=own', '', { ...EVENT, 'ce-partitionkey': 'k' })
    const headers = { ...STORED, ce_partitionkey: 'k' }
    const decoded = { ce_subject: 'Euro \xe2\x82\xac', ce_quoted: 'a "b"', ce_rate: '5%' }
    expect(await stored()).toEqual([
      { key: 'k', value: '<order/>', headers: { ...headers, ...decoded, 'content-type': 'text/xml' } },
      { key: 'own', value: null, headers: { ...headers, 'content-type': 'application/json' } },
    ])
  })

  it('is a duplicate by its source and ID, if the URL asks', async () => {
    const { post } = await start(3)
    const replies = []
    for (const source of ['/shop', '/till', '/shop'])
      replies.push(await post('idHeader=ce-source,ce-id', '1', { ...EVENT, 'ce-source': source }))
    expect(replies.flatMap(duplicatesOf)).toEqual([false, false, true])
  })

  it('in structured mode keeps the content type that says so', async () => {
    const { post, stored } = await start()
    const type = { 'content-type': 'application/cloudevents+json; charset=utf-8' }
    await post('', '{"id":"41"}', { ...EVENT, ...type })
    expect(await stored()).toEqual([{ key: null, value: '{"id":"41"}', headers: type }])
  })
})

describe('with handshake=slack', () => {
  const QUERY = 'handshake=slack&body=raw&keep=x-slack-signature&idField=event_id'
  const verification = (challenge) => JSON.stringify({ token: 't', challenge, type: 'url_verification' })

  it('the challenge is echoed and makes no record, unlike at other URLs', async () => {
    const { post, stored } = await start()
    const challenge = '<b>"3eZbrw"\r\n'
    for (const query of [QUERY, 'handshake=slack'])
      expect(await post(query, verification(challenge))).toEqual({ status: 200, challenge })
    expect(await post(QUERY, verification(7))).toMatchObject({ status: 400 })
    expect(await post('handshake=zoom', verification('a'))).toMatchObject({
      status: 400,
      message: expect.stringContaining('slack or cloudevents'),
    })
    expect(await stored()).toEqual([])
    for (const query of ['', 'handshake=cloudevents'])
      expect(await post(query, verification('a'))).not.toHaveProperty('challenge')
    expect(await stored()).toHaveLength(2)
  })

  it('a URL at which every event would fail gets that error instead of the challenge', async () => {
    const { post } = await start(1, { 'deduplication.window.ms': 0 })
    const mistakes = [
      'idField=event_id',
      'idHeader=x-id',
      'header=a',
      'notBefore=60',
      'partition=a',
      'partition=1',
    ]
    for (const mistake of mistakes) {
      const send = (body) => post(`handshake=slack&${mistake}`, body, { 'x-id': '1' })
      const { status, error_code, message } = await send('{"event_id":"Ev1"}')
      expect.soft(await send(verification('a')), mistake).toEqual({ status, error_code, message })
    }
    expect(await post('handshake=slack&partition=0', verification('a'))).toEqual({
      status: 200,
      challenge: 'a',
    })
  })

  it('an event is stored once even if it mentions the challenge, and a notice without an ID is kept', async () => {
    const { post, stored } = await start()
    const event = `{"type":"event_callback","event_id":"Ev1","event":${verification('a')}}`
    const notice = '{"type":"app_rate_limited","minute_rate_limited":1518467820}'
    for (const body of [event, event, notice]) expect(await post(QUERY, body)).toMatchObject({ status: 200 })
    await post('handshake=slack&body=raw', 'text=url_verification', FORM)
    expect(await post(QUERY, '{"type":"event_callback"}')).toMatchObject({ status: 400 })
    expect(await post('idField=event_id', notice)).toMatchObject({ status: 400 })
    expect((await stored()).map(({ value }) => value)).toEqual([event, notice, 'text=url_verification'])
  })
})

describe('with handshake=cloudevents', () => {
  const QUERY = 'handshake=cloudevents&idField=source&idField=id'
  const SENDER = 'events.example.com'
  const SINGLE = { 'content-type': 'application/cloudevents+json' }
  const BATCH = { 'content-type': 'application/cloudevents-batch+json; charset=utf-8' }
  const eventOf = (id, data = '[1.50, "],"]') => `{"id": "${id}", "source":"/shop","data":${data}}`
  const batchOf = (...ids) => ` [${ids.map((id) => eventOf(id)).join(' ,\n')}]`

  it('the sender gets consent, and no other request does', async () => {
    const { options } = await start()
    const asking = { 'webhook-request-origin': SENDER, 'webhook-request-rate': '120' }
    for (const headers of [asking, { ...asking, origin: SENDER }])
      expect(await options(QUERY, headers)).toMatchObject({
        status: 200,
        allow: 'POST, OPTIONS',
        'webhook-allowed-origin': SENDER,
        'webhook-allowed-rate': '*',
      })
    for (const [status, query, headers] of [
      [200, '', asking],
      [200, 'handshake=slack', asking],
      [200, QUERY, { origin: 'http://localhost:3000' }],
      [400, `${QUERY}&idfield=id`, asking],
      [400, `${QUERY}&header=a`, asking],
      [400, `${QUERY}&notBefore=60`, asking],
      [422, `${QUERY}&partition=a`, asking],
      [400, QUERY, { 'webhook-request-origin': '<b>' }],
      [403, QUERY, { ...asking, origin: 'https://elsewhere.example' }],
    ]) {
      const response = await options(query, headers)
      expect.soft([response.status, response['webhook-allowed-origin']], query).toEqual([status, undefined])
    }
  })

  it('a delivery may have a host name as its Origin, and a page gains no way to write', async () => {
    const { post, stored } = await start()
    for (const [status, query, headers] of [
      ...['null', 'NULL', '', 'https://elsewhere.example', 'file://', `${SENDER}:443`, `${SENDER}, a`].map(
        (origin) => [403, QUERY, { origin }],
      ),
      ...['cross-site', 'same-origin', 'none'].map((site) => [
        403,
        QUERY,
        { origin: SENDER, 'sec-fetch-site': site },
      ]),
      [403, '', { origin: SENDER }],
      [403, 'handshake=slack', { origin: SENDER }],
      [403, QUERY, { origin: 'http://localhost:3000', host: 'rebound.example' }],
      [200, QUERY, { origin: SENDER, host: 'hooks.example' }],
    ])
      expect
        .soft(await post(query, eventOf(status), { ...SINGLE, ...headers }), JSON.stringify(headers))
        .toMatchObject({ status })
    expect(await stored()).toMatchObject([{ value: eventOf(200) }])
  })

  it('each event of a batch is a record with its own ID, as if it had come alone', async () => {
    const { post, stored } = await start(3)
    await post(QUERY, eventOf('b'), SINGLE)
    expect(duplicatesOf(await post(QUERY, batchOf('a', 'b', 'c', 'a'), BATCH))).toEqual([
      false,
      true,
      false,
      true,
    ])
    expect(await post(QUERY, '[]', BATCH)).toMatchObject({ status: 200, offsets: [] })
    expect((await stored()).toSorted((a, b) => a.value.localeCompare(b.value))).toEqual(
      ['a', 'b', 'c'].map((id) => ({
        key: null,
        value: eventOf(id),
        headers: { ...SINGLE, [ID]: `/shop\n${id}` },
      })),
    )
  })

  it('a batch is one record with body=raw, as it is at other URLs', async () => {
    const { post, stored } = await start()
    const body = batchOf(1, 2, 3)
    for (const query of ['', 'handshake=slack', 'handshake=cloudevents&body=raw'])
      await post(query, body, BATCH)
    expect(await stored()).toEqual(Array(3).fill({ key: null, value: body, headers: BATCH }))
  })

  it('a malformed batch is rejected whole', async () => {
    const { post, stored } = await start()
    for (const [status, cause, body, headers = BATCH] of [
      [422, 'array', eventOf(1)],
      [422, 'objects', `[${eventOf(1)},2]`],
      [422, '10000', `[${'{},'.repeat(10_000)}{}]`],
      [400, 'not valid JSON', `[${eventOf(1)},]`],
      [400, 'has no ID', `[${eventOf(1)},{}]`],
      [415, 'body=raw', 'x', { 'content-type': 'application/cloudevents-batch+protobuf' }],
    ])
      expect
        .soft(await post(QUERY, body, headers), cause)
        .toMatchObject({ status, message: expect.stringContaining(cause) })
    expect(await stored()).toEqual([])
  })

  it('a request for several partitions stores nothing if one of them would reject its part', async () => {
    const { post, stored } = await start(3, { 'max.message.bytes': 2000 })
    const events = [...Array.from('abcdef', (id) => eventOf(id)), eventOf('large', `"${'x'.repeat(3000)}"`)]
    expect(await post(QUERY, `[${events}]`, BATCH)).toMatchObject({ status: 413 })
    expect(await post('idField=id', events.join('\n'), NDJSON)).toMatchObject({ status: 413 })
    expect(await stored()).toEqual([])
  })
})

describe('deeply nested JSON', () => {
  const NESTED = '['.repeat(100_000) + ']'.repeat(100_000)

  it.each([
    ['application/json', '', NESTED],
    ['application/json', 'idField=a.id', `{"a":{"id":1,"x":${NESTED}}}`],
    ['application/x-ndjson', '', `1\n${NESTED}`],
    [
      'application/vnd.kafka.binary.v2+json',
      '',
      `{"records":[{"value":"AA==","headers":{"a":"b"}}],"x":${NESTED}}`,
    ],
    ['application/cloudevents-batch+json', 'handshake=cloudevents', `[{"data":${NESTED}}]`],
    ['application/json', 'handshake=slack', `{"text":"url_verification","x":${NESTED}}`],
  ])('as %s?%s is checked, and its arrays are not built', async (type, query, body) => {
    const { post } = await start()
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    const headers = { 'content-type': type, ...GZIP }
    expect(await post(query, gzipSync(body), headers)).toMatchObject({ status: 200 })
    expect(await post(query, gzipSync(body.replace(']]', ']')), headers)).toMatchObject({ status: 400 })
    expect(parse.mock.calls.filter(([json]) => json.length >= NESTED.length).length).toBe(0)
  })

  it('in the binary format is not built where no array belongs, and does not pass for an absent field', async () => {
    const { post } = await start()
    const parse = vi.spyOn(JSON, 'parse')
    onTestFinished(() => parse.mockRestore())
    const arrays = `[${'[[]],'.repeat(10_000)}[]]`
    const headers = { 'content-type': 'application/vnd.kafka.binary.v2+json' }
    for (const field of ['key', 'value', 'partition', 'headers'])
      expect(await post('', `{"records":[{"${field}":${arrays}}]}`, headers)).toMatchObject({ status: 422 })
    expect(await post('', `{"records":[{}],"x":${arrays}}`, headers)).toMatchObject({ status: 200 })
    expect(parse.mock.calls.filter(([json]) => /\[\[|,\[/.test(json)).length).toBe(0)
  })
})
