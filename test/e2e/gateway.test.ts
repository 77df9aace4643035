/** The HTTP gateway of one broker, over real sockets. */
import { once } from 'node:events'
import { Agent, createServer, request } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import KafkaRest from 'kafka-rest'
import { describe, expect, it, onTestFinished } from 'vitest'
import { follow } from '../../src/events.ts'
import { startBroker as startDefaultBroker } from '../../src/testing.ts'
import { until } from '../support/cluster-processes.ts'
import { EventLog } from '../support/event-log.ts'
import { ADMIN, BASIC, bearer, BINARY, SECURE, start, tokenOf, V2 } from '../support/gateway-broker.ts'

describe('produce', () => {
  it('is off by default', async () => {
    const broker = await startDefaultBroker()
    onTestFinished(() => broker.close())
    const response = await fetch(`http://${broker.bootstrap}/topics/t/events`)
    expect([response.status, await response.text()]).toEqual([404, expect.stringContaining('--http-gateway')])
  })

  it('stores a plain body as it is, and embedded JSON with every digit', async () => {
    const { post, open } = await start()
    await post('/topics/t?key=k&header=a:b:c&notBefore=2030-01-01T00:00:00Z', '{ "records": [] }')
    const reply = await post(
      '/topics/t',
      '{"records":[{"key":"k","value":[12345678901234567890,1.50]},{"value":null,"partition":0,"headers":{"h":"1"}}]}',
      V2,
    )
    expect(reply).toMatchObject({
      status: 200,
      offsets: [{ partition: 0, offset: 1, error: null }, { offset: 2 }],
    })
    expect(await (await open('/topics/t/events?from=beginning')).take(3)).toMatchObject([
      {
        key: 'k',
        value: '{ "records": [] }',
        headers: [
          { key: 'a', value: 'b:c' },
          { key: 'millrace-not-before', value: '1893456000000' },
        ],
      },
      { key: 'k', value: '[12345678901234567890,1.50]' },
      { key: null, value: null, headers: [{ key: 'h', value: '1' }] },
    ])
  })

  it("serves Confluent's REST Proxy client, and partitions as Kafka clients do", async () => {
    const { url, client, open } = await start({}, { partitions: 7 })
    const produce = (target, ...records) => promisify(target.produce.bind(target))(...records)
    const rest = new KafkaRest({ url })
    const { partition } = await client.producer().send({ topic: 't', key: 'k', value: 'a' })
    expect((await produce(rest.topic('t'), { key: 'k', value: 'b' })).offsets).toMatchObject([
      { partition, offset: 1 },
    ])
    await produce(rest.topicPartition('t', partition), 'c', 'd')
    await expect(produce(rest.topic('missing'), 'x')).rejects.toMatchObject({ status: 404 })
    expect((await (await open('/topics/t/events?from=0')).take(4)).map(({ value }) => value)).toEqual([
      ...'abcd',
    ])
  })

  it('writes once for an Idempotency-Key', async () => {
    const { post } = await start({}, { partitions: 3, configs: { 'deduplication.window.ms': '60000' } })
    const send = (length) =>
      post(
        '/topics/t',
        { records: Array.from({ length }, (_, value) => ({ value })) },
        { ...V2, 'idempotency-key': 'x' },
      )
    const first = await send(5)
    const again = await send(9)
    expect([first.status, again.status]).toEqual([200, 200])
    expect(again.offsets.filter(({ duplicate }) => duplicate)).toMatchObject(first.offsets)
    // Records without a key stay in order, as they do without the header.
    expect(again.offsets.map(({ offset }) => offset)).toEqual([...Array(9).keys()])
  })

  it("ignores an offer of HTTP/2, which Java's HttpClient makes by default", async () => {
    const { url, open } = await start()
    const offer = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' }
    const page = await open('/topics/t/events', offer)
    expect([page.status, (await open('/subjects', offer)).status]).toEqual([200, 200])
    const values = ['1', '2'.repeat(200_000), '3']
    for (const value of values) {
      const headers = { ...offer, 'content-type': 'application/json' }
      await text(
        (await once(request(`${url}/topics/t`, { method: 'POST', headers }).end(value), 'response'))[0],
      )
    }
    expect((await page.take(3)).map(({ value }) => value)).toEqual(values)
  })

  it.each([
    ['PowerShell', { 'user-agent': 'Mozilla/5.0 (Windows NT 10.0; en-US) PowerShell/7.5.0' }],
    ['Deno', { 'user-agent': 'Deno/2.9.6', 'accept-language': '*' }],
  ])("accepts a password from %s under a proxy's name, but only for writes", async (_client, own) => {
    const script = { ...own, host: 'events.example.com' }
    const { post, open, call } = await start(SECURE)
    const statusesWith = async (headers) => [
      (await post('/topics/t', '1', { ...script, ...BASIC, ...headers })).status,
      (await post('/subjects/s/versions', { schema: '"int"' }, { ...script, ...BASIC, ...headers })).status,
    ]
    expect(await statusesWith({})).toEqual([200, 200])
    for (const page of [
      { referer: 'http://a/' },
      { origin: 'http://localhost' },
      { 'sec-fetch-site': 'none' },
    ])
      expect(await statusesWith(page)).toEqual([page.origin ? 403 : 401, 403])
    // PowerShell sends its password only after this challenge.
    const challenged = await call('/topics/t', 'POST', { ...script, 'content-type': 'application/json' }, '1')
    expect(challenged.headers['www-authenticate']).toMatch(/^Basic /)
    expect((await open('/topics/t/events', { ...script, ...BASIC })).status).toBe(401)
    expect((await (await start()).post('/topics/t', '1', script)).status).toBe(421)
  })

  it.each([
    [{}, 620],
    [{ 'http.keep.alive.timeout.ms': 3_700_000 }, 3700],
  ])('announces how long it keeps a connection, with %j', async (settings, seconds) => {
    const { call } = await start(settings)
    const { headers } = await call(
      '/topics/t',
      'POST',
      { 'content-type': 'application/json', connection: 'keep-alive' },
      '1',
    )
    expect(headers['keep-alive']).toBe(`timeout=${seconds}`)
  })

  it('serves many small bodies of unknown length at once', async () => {
    const { url, post } = await start({ 'memory.in.flight.max.bytes': 16 * 2 ** 20 })
    const headers = { 'content-type': 'application/json', expect: '100-continue' }
    const calls = Array.from({ length: 30 }, () =>
      request(`${url}/topics/t`, { method: 'POST', headers, agent: false }),
    )
    const statuses = calls.map(async (call) => (await once(call, 'response'))[0].statusCode)
    await Promise.all(calls.map((call) => once(call, 'continue')))
    expect((await post('/topics/t', '1')).status).toBe(200)
    for (const call of calls) call.end('1')
    expect(new Set(await Promise.all(statuses))).toEqual(new Set([200]))
  })

  it('charges a body of unknown length as it arrives', async () => {
    const { url, post } = await start({ 'memory.in.flight.max.bytes': 16 * 2 ** 20 })
    const headers = { 'content-type': 'application/json' }
    const calls = Array.from({ length: 12 }, () =>
      request(`${url}/topics/t`, { method: 'POST', headers, agent: false }),
    )
    for (const call of calls) call.on('error', () => undefined).write('1'.repeat(2_000_000))
    expect((await Promise.any(calls.map((call) => once(call, 'response'))))[0].statusCode).toBe(429)
    for (const call of calls) call.destroy()
    await until(
      'the memory is free',
      async () => (await post('/topics/t', '1'.repeat(1_000_000))).status === 200,
    )
  })

  it('applies conditions and schema validation, and reports a partial write', async () => {
    const { post, admin } = await start(
      {},
      { partitions: 2, configs: { 'conditional.append.enable': 'true' } },
    )
    const send = (...partitions) =>
      post(
        '/topics/t?header=millrace-expected-offset:0',
        { records: partitions.map((partition) => ({ partition })) },
        V2,
      )
    expect([(await send(0)).status, (await send(0)).status]).toEqual([200, 409])
    expect(await send(0, 1)).toMatchObject({ status: 207, offsets: [{ status: 409 }, { offset: 0 }] })
    await admin.createTopics([{ name: 'typed', configs: { 'confluent.value.schema.validation': 'true' } }])
    expect(await post('/topics/typed', '1')).toMatchObject({
      status: 422,
      message: expect.stringContaining('schema'),
    })
  })

  it('rejects bad input, and writes nothing', async () => {
    const { post } = await start()
    const large = (size) => JSON.stringify('x'.repeat(size))
    for (const [status, path, body, headers] of [
      [400, 't', '{'],
      [400, 't', ''],
      [400, 't', '['.repeat(100_000), V2],
      [400, 't?kye=1', '1'],
      [400, 't?key=%ff', '1'],
      [400, 't?notBefore=soon', '1'],
      [400, 't?notBefore=2030-02-30T00:00Z', '1'],
      [400, 't?notBefore=1893456000', '1'],
      [400, 't', { records: [{ value: 1, notBefore: 60_000 }] }, V2],
      [400, 'a%20b', '1'],
      [404, 'missing', '1'],
      [404, 't?partition=1', '1'],
      [413, 't', large(1_500_000)],
      [413, 't', large(2_200_000)],
      [413, 't', large(2_200_000), { 'transfer-encoding': 'chunked' }],
      [415, 't', '1', { 'content-type': 'text/plain' }],
      [415, 't', '1', { 'content-type': 'application/vnd.kafka.avro.v2+json' }],
      [422, 't', { records: [] }, V2],
      [422, 't', { records: [{ value: 1 }, { vlaue: 1 }] }, V2],
      [422, 't', { records: [{ value: '*' }] }, BINARY],
      [422, 't', { records: [{ value: 'this is plain text' }] }, BINARY],
      [422, 't', { value_schema_id: 1, records: [{ value: 1 }] }, V2],
      [422, 't', '1', { 'idempotency-key': 'needs a window' }],
      [422, 't?header=millrace-expected-offset:0', '1'],
      [408, 't', '1', { 'content-length': '2' }],
    ])
      expect.soft(await post(`/topics/${path}`, body, headers), path).toMatchObject({
        status,
        message: expect.stringMatching(/^Cannot /),
      })
    expect((await post('/topics/t', '1')).offsets[0].offset).toBe(0)
  }, 60_000)
})

it("keeps other sites' pages out, also after DNS rebinding", async () => {
  const { post, open, call } = await start()
  for (const [status, headers] of [
    [403, { origin: 'https://other.example' }],
    [403, { origin: 'null' }],
    [403, { 'sec-fetch-site': 'cross-site' }],
    [403, { host: 'other.example', origin: 'http://other.example' }],
    [421, { host: 'other.example', 'accept-language': 'en' }],
    [200, { origin: 'http://localhost:3000' }],
  ]) {
    const preflight = await call('/topics/t', 'OPTIONS', headers)
    expect([
      (await post('/topics/t', '1', headers)).status,
      (await open('/topics/t/events', headers)).status,
    ]).toEqual([status, status])
    expect(preflight.headers['access-control-allow-origin']).toBe(status === 200 ? headers.origin : undefined)
  }
})

describe('an event stream', () => {
  it('carries any bytes, which cannot forge an event', async () => {
    const { client, open } = await start()
    const page = await open('/topics/t/events')
    const forged = '\ufeff\ufffd\r\rid: 1\n\nevent: reset\ndata: {}\n\n\0\u2028'
    const bytes = Buffer.from(Array.from({ length: 20_000 }, (_, index) => index))
    const producer = client.producer({ compression: 'lz4' })
    for (const value of [forged, bytes]) await producer.send({ topic: 't', key: value, value })
    const base64 = bytes.toString('base64')
    expect(await page.take(2)).toMatchObject([
      { key: forged, value: forged },
      { keyBase64: base64, valueBase64: base64 },
    ])
    expect(page.events).toHaveLength(3)
  })

  it('starts now, at a time or after an ID, and waits for a missing topic', async () => {
    const { client, admin, open, post } = await start()
    const now = Date.now()
    for (const age of [2, 1])
      await client.producer().send({ topic: 't', value: `-${age}`, timestamp: now - age })
    const pages = await Promise.all(
      ['now', now - 1, now + 1e6].map((from) => open(`/events?topic=t&topic=later&from=${from}`)),
    )
    await post('/topics/t', '0')
    for (const [index, page] of pages.entries())
      expect((await page.take(1))[0].value).toBe(['0', '-1', '0'][index])
    expect(pages[0].of('waiting')).toMatchObject([{ topic: 'later' }])
    const { id } = pages[0]
    await admin.createTopics([{ name: 'later' }])
    await post('/topics/later', '1')
    expect((await pages[0].take(2))[1].value).toBe('1')
    expect(
      await (await open('/events?topic=later&topic=t&from=beginning', { 'last-event-id': id })).take(1),
    ).toMatchObject([{ value: '1' }])
  })

  it('works over TLS, whose writes never finish at once', async () => {
    const broker = await startDefaultBroker({ secure: true, settings: { 'http.gateway.enable': true } })
    onTestFinished(() => broker.close())
    const { ca, username, password } = broker.security
    const options = { ca, auth: `${username}:${password}`, headers: { accept: 'text/event-stream' } }
    const [response] = await once(get(`https://${broker.bootstrap}/topics/t/events`, options), 'response')
    const page = new EventLog()
    response.setEncoding('utf8').on('data', (chunk) => page.push(chunk))
    const producer = broker.client().producer()
    const values = Array.from({ length: 50 }, (_, index) => String(index).padEnd(30_000))
    await Promise.all(values.map((value) => producer.send({ topic: 't', key: 'k', value })))
    await until('all have arrived', () => page.values.length >= 50)
    expect(page.values.map(Number)).toEqual(values.map(Number))
    expect(await (await fetch(`http://${broker.bootstrap}/topics/t/events`)).text()).toContain('Use https://')
  }, 60_000)

  it('resumes at the last ID of the URL, to which polyfills append theirs', async () => {
    const { open, post } = await start()
    for (const value of '123') await post('/topics/t', value)
    const page = await open('/topics/t/events?from=beginning')
    await page.take(3)
    const resumed = await open(
      `/topics/t/events?lastEventId=${page.events[1].id}&lastEventId=${page.events[2].id}`,
    )
    expect(resumed.status).toBe(200)
    expect(await resumed.take(1)).toMatchObject([{ value: '3' }])
  })

  it('announces a record that is too large to the streams of its key, and continues', async () => {
    const { client, open, url } = await start({}, { configs: { 'max.message.bytes': '8000000' } })
    const [own, other] = [await open('/topics/t/events?key=a'), await open('/topics/t/events?key=b')]
    const producer = client.producer({ compression: 'gzip' })
    await producer.send({ topic: 't', key: 'a', value: 'x'.repeat(4 * 2 ** 20) })
    for (const key of 'ab') await producer.send({ topic: 't', key, value: key })
    expect([await own.take(1), await other.take(1)]).toMatchObject([[{ offset: 1 }], [{ offset: 2 }]])
    expect([own.of('reset'), other.of('reset')]).toMatchObject([
      [{ reason: 'record-too-large', from: 0, to: 1 }],
      [],
    ])
    expect(await (await fetch(`${url}/metrics`)).text()).toContain('\nmillrace_gateway_resets_total 1')
  })

  it('follows and resumes 256 partitions, and no more', async () => {
    const { admin, open, post } = await start({}, { partitions: 256 })
    const first = await open('/topics/t/events')
    await first.take(1, 'ready')
    await post('/topics/t?partition=255', '1')
    const page = await open('/topics/t/events', { 'last-event-id': first.events[0].id })
    expect(await page.take(1)).toMatchObject([{ partition: 255 }])
    await admin.createPartitions([{ name: 't', count: 257 }])
    expect(await page.take(1, 'end')).toMatchObject([{ reason: 'too-many-partitions' }])
    expect((await open('/topics/t/events')).status).toBe(400)
  }, 60_000)

  it('rejects or announces a forged or foreign ID', async () => {
    const { open } = await start()
    const page = await open('/topics/t/events')
    await page.take(1, 'ready')
    const resume = (id, topic = 't') => open(`/topics/${topic}/events`, { 'last-event-id': id })
    for (const id of ['7', `${page.id}~`, `${page.id}.0-0`, page.id.replace('.0', `.${'9'.repeat(16)}`)])
      expect((await resume(id)).status, id).toBe(400)
    expect((await resume(page.id, 'other')).status).toBe(400)
    expect(await (await resume(page.id.replace('.0', '.99'))).take(1, 'reset')).toMatchObject([
      { from: 99, to: 0 },
    ])
    expect(
      await (await resume(page.id.replace(/~.{22}/, `~${'B'.repeat(22)}`))).take(1, 'reset'),
    ).toMatchObject([{ reason: 'topic-deleted' }])
  })

  it.each(['text/event-stream', '*/*'])(
    'holds little for a socket that is not read, and continues when it is (%s)',
    async (accept) => {
      const { url, client, open } = await start()
      const [slow, fast] = [await open('/topics/t/events', { accept }), await open('/topics/t/events')]
      slow.response.pause()
      const producer = client.producer()
      await Promise.all(
        Array.from({ length: 1000 }, () => producer.send({ topic: 't', value: 'x'.repeat(20_000) })),
      )
      await fast.take(1000)
      const blocked = Number(
        /^millrace_gateway_blocked_bytes (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())[1],
      )
      expect(blocked).toBeGreaterThan(0)
      expect(blocked).toBeLessThan(200_000)
      slow.response.resume()
      expect((await slow.take(1000)).map(({ offset }) => offset)).toEqual([...Array(1000).keys()])
    },
  )
})

describe('a handshake with SASL', () => {
  it('echoes a challenge only to a user who can write to an existing topic', async () => {
    const { post } = await start(SECURE)
    const statusOf = async (topic, headers) =>
      (await post(`/topics/${topic}?handshake=slack`, { type: 'url_verification', challenge: 'a' }, headers))
        .status
    expect(await statusOf('t', BASIC)).toBe(200)
    expect(await statusOf('t', {})).toBe(401)
    expect(await statusOf('t', bearer(await tokenOf()))).toBe(403)
    expect(await statusOf('absent', BASIC)).toBe(404)
  })

  it('gives a sender of CloudEvents consent without a login, and takes its password for deliveries', async () => {
    const { post, call } = await start(SECURE)
    const [path, origin] = ['/topics/t?handshake=cloudevents', 'events.example.com']
    const consent = await call(path, 'OPTIONS', { 'webhook-request-origin': origin })
    expect(consent.resume().headers['webhook-allowed-origin']).toBe(origin)
    expect(await post(path, {}, { origin })).toMatchObject({ status: 401 })
    expect(await post(path, {}, { origin, ...BASIC })).toMatchObject({ status: 200 })
    expect(await post(path, {}, { origin: 'http://localhost', ...BASIC })).toMatchObject({ status: 401 })
  })
})

describe('tokens', () => {
  it("open no stream on a listener without SASL, where a page would get every user's records", async () => {
    const { open, post } = await start()
    const token = await tokenOf({ keys: ['ada'] })
    expect((await open(`/topics/t/events?token=${token}`)).status).toBe(400)
    expect((await open('/topics/t/events', bearer(token))).status).toBe(400)
    // A proxy's own login, and a webhook's, still pass.
    expect((await open('/topics/t/events', BASIC)).status).toBe(200)
    expect((await post('/topics/t', '1', bearer('secret'))).status).toBe(200)
  })

  it('with keys read those keys, work nowhere else, and reach no log', async () => {
    const { post, open, connect, logs } = await start(SECURE)
    const token = await tokenOf({ keys: ['me'] })
    for (const key of ['you', 'me2', '%EF%BB%BFme', 'me']) await post(`/topics/t?key=${key}`, '1', BASIC)
    expect(await (await open(`/topics/t/events?from=beginning&token=${token}`)).take(1)).toMatchObject([
      { offset: 3 },
    ])
    for (const [status, path, headers] of [
      [403, `/topics/t/events?key=me&key=you&token=${token}`],
      [403, `/topics/other/events?token=${token}`],
      [403, `/topics/t/events?token=${await tokenOf({ operations: ['READ', 'WRITE'] })}`],
      [401, `/topics/t/events?token=${token}x`],
      [401, '/topics/t/events'],
      [401, '/topics/t/events', { ...BASIC, origin: 'http://localhost' }],
      [401, '/subjects', bearer(token)],
      [401, '/metrics', bearer(token)],
    ])
      expect((await open(path, headers)).status, path).toBe(status)
    expect((await post('/topics/t?key=me', '1', bearer(token))).status).toBe(401)
    await expect(connect({ mechanism: 'OAUTHBEARER', token }).admin().listTopics()).rejects.toThrow(
      'limited to keys',
    )
    for (const options of [{ keys: [] }, { keys: 'me' }, { keys: ['me'], operations: ['WRITE'] }])
      await expect(tokenOf(options)).rejects.toThrow('keys')
    expect(logs.join()).toContain('limited to keys')
    expect(logs.join()).not.toContain(token.split('.')[2])
  })

  it("match a string key of the REST Proxy's JSON, and no other key with quotes", async () => {
    const { post, open, client } = await start(SECURE)
    await post(
      '/topics/t',
      {
        records: [
          { key: 'me', value: 1 },
          { key: '"me"', value: 2 },
        ],
      },
      { ...V2, ...BASIC },
    )
    await post('/topics/t?key=%22me%22', '3', BASIC)
    await post('/topics/t?key=%22me&header=millrace-key-format:json', '4', BASIC)
    await post('/topics/t?key=me', '5', BASIC)
    for (const [key, values] of [
      ['"me"', '23'],
      ['me', '15'],
    ]) {
      const page = await open('/topics/t/events?from=beginning', bearer(await tokenOf({ keys: [key] })))
      expect(await page.take(2)).toMatchObject([...values].map((value) => ({ key, value })))
    }
    for await (const { key } of client.consumer({ topics: ['t'], from: 'beginning' })) {
      expect(String(key)).toBe('"me"')
      break
    }
  })

  it('end a stream when they are revoked or their right is removed', async () => {
    const { admin, open, post, logs } = await start({
      ...SECURE,
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
    })
    const acl = { principal: 'User:*', operation: 'READ', resourceType: 'TOPIC', resourceName: 't' }
    await admin.createAcls([acl])
    expect((await post('/topics/t', '1', bearer(await tokenOf({ operations: ['WRITE'] })))).status).toBe(403)
    expect(logs.filter((line) => /denied.*WRITE/.test(line))).toHaveLength(1)
    const [revoked, denied] = await Promise.all(
      ['a', 'b'].map(async (user) => open('/topics/t/events', bearer(await tokenOf({ user })))),
    )
    await admin.revokeTokens('a')
    await post('/topics/t', '1', BASIC)
    await denied.take(1)
    await admin.createAcls([{ ...acl, permission: 'DENY' }])
    await post('/topics/t', '2', BASIC)
    for (const page of [revoked, denied])
      expect(await page.take(1, 'end')).toMatchObject([{ reason: 'denied' }])
    expect([revoked.values, denied.values]).toEqual([[], ['1']])
  })

  it.each(['max.connections', 'max.connections.per.ip'])(
    'can use all of %s, and still leave connections to servers and probes',
    async (limit) => {
      const { open, post, connect, client, url } = await start({ ...SECURE, [limit]: 20 })
      await client.close()
      const clients = []
      for (let index = 0; index < 20; index++) {
        clients.push(connect({ mechanism: 'OAUTHBEARER', token: await tokenOf({ user: `c${index}` }) }))
        await clients[index].admin().listTopics()
      }
      const server = connect(ADMIN)
      await server.admin().listTopics()
      for (const each of [server, ...clients.slice(10)]) await each.close()
      const kept = []
      for (let index = 0; index < 40; index++) {
        const options = { agent: new Agent({ keepAlive: true }), headers: bearer(await tokenOf()) }
        const [response] = await once(request(`${url}/subjects`, options).end(), 'response')
        expect(await text(response)).toBe('[]')
        kept.push(response.headers.connection)
      }
      expect([kept[0], kept.at(-1)]).toEqual(['keep-alive', 'close'])
      const visit = async (user) => {
        const page = await open(`/topics/t/events?token=${await tokenOf({ user })}`)
        while (page.events.length === 0) await once(page.response, 'data')
        return page
      }
      const pages = []
      for (let index = 0; index < 12; index++) pages.push(await visit(`v${index}`))
      expect(pages.at(-1)).toMatchObject({
        status: 200,
        events: [{ type: 'end', data: { reason: 'unavailable' } }],
      })
      const visitor = connect({ mechanism: 'OAUTHBEARER', token: await tokenOf() }).admin()
      const isServed = () =>
        visitor.listTopics().then(
          () => true,
          () => false,
        )
      expect(await isServed()).toBe(false)
      expect([(await open('/healthz')).status, (await post('/topics/t', '1', BASIC)).status]).toEqual([
        200, 200,
      ])
      await connect(ADMIN).admin().listTopics()
      for (const { response } of pages) response.destroy()
      await until('a visitor is served again', isServed)
    },
    60_000,
  )
})

describe('millrace/events', () => {
  it('renews an expired token, also after a failure, and resumes', async () => {
    const { url, post } = await start(SECURE)
    const stop = new AbortController()
    const values = []
    let count = 0
    await follow(`${url}/topics/t/events?from=beginning`, {
      signal: stop.signal,
      async token() {
        await post('/topics/t?key=me', ++count, BASIC)
        if (count === 2) throw new Error('offline')
        return tokenOf({ keys: ['me'], lifetimeMs: 2000 })
      },
      onRecord: ({ value }) => values.push(value) === 3 && stop.abort(),
    })
    expect(values).toEqual(['1', '2', '3'])
  })

  it('asks again if the token function returned an error page', async () => {
    const { url } = await start(SECURE)
    const tokens = ['<html>\n502\n</html>', await tokenOf()]
    const stop = new AbortController()
    let retryCount = 0
    await follow(`${url}/topics/t/events`, {
      signal: stop.signal,
      token: () => tokens.shift(),
      onRecord() {},
      onRetry: () => ++retryCount > 1 && stop.abort(),
      onReady: () => stop.abort(),
    })
    expect([tokens, retryCount]).toEqual([[], 1])
  })

  it('rejects if the token function fails with an error that is not retriable', async () => {
    const { url } = await start(SECURE)
    const signedOut = Object.assign(new Error('signed out'), { retriable: false })
    const options = { token: () => Promise.reject(signedOut), onRecord() {}, onRetry: expect.unreachable }
    await expect(follow(`${url}/topics/t/events`, options)).rejects.toBe(signedOut)
  })

  it.each([
    [404, 'no route', 'resumes'],
    [200, '<html>Back soon</html>', 'resumes'],
    [421, 'misdirected', 'resumes'],
    [404, '{"error_code":40400,"message":"the HTTP gateway is off"}', 'resumes'],
    [400, '{"error_code":40002,"message":"the event ID is malformed"}', 400],
    [403, 'forbidden', 403],
  ])('after a stream that was open, %i %s: %s', async (status, body, expected) => {
    const ids = []
    const proxy = createServer(({ url, headers }, response) => {
      if (url === '/wrong' || ids.push(headers['last-event-id']) === 2) response.writeHead(status).end(body)
      else
        response
          .writeHead(200, { 'content-type': 'text/event-stream' })
          .end(`id: ${ids.length}\ndata: {}\n\n`)
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void proxy.close().closeAllConnections())
    await once(proxy, 'listening')
    const stop = new AbortController()
    const run = (path) =>
      follow(`http://127.0.0.1:${proxy.address().port}${path}`, {
        signal: stop.signal,
        onRecord: (_, id) => id === '3' && stop.abort(),
      }).then(
        () => 'resumes',
        (error) => error.status,
      )
    expect([await run('/wrong'), await run('/events'), ids.at(-1)]).toEqual([status, expected, '1'])
  })

  it("rejects for a denial, a handler's error and an unhandled gap", async () => {
    const { url, admin } = await start(SECURE)
    const run = (topic, onReady) =>
      follow(`${url}/topics/${topic}/events`, { token: tokenOf, onRecord() {}, onReady })
    await expect(run('other')).rejects.toMatchObject({ status: 403 })
    await expect(run('t', () => Promise.reject(new Error('mine')))).rejects.toThrow('mine')
    await expect(run('t', () => admin.deleteTopics(['t']))).rejects.toThrow('topic-deleted')
  })
})
