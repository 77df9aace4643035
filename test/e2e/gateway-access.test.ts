/** What the HTTP gateway shows to visitors: listed topics, pages of localhost, and the tokens of jobs. */
import { get } from 'node:http'
import { assert, describe, expect, it } from 'vitest'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'
import { RejectError } from '../../src/index.ts'
import { until } from '../support/cluster-processes.ts'
import { BASIC, bearer, SECURE, start, tokenOf } from '../support/gateway-broker.ts'

const POST = 'http.gateway.post.topics'
const STREAM = 'http.gateway.stream.topics'

describe('listed topics', () => {
  it('are needed without logins, as a variable that the last release accepts', async () => {
    await expect(start({}, {}, {})).rejects.toThrow(/has no logins.*MILLRACE_HTTP_GATEWAY_POST_TOPICS=/)
    await expect(start({}, {}, { [POST]: 'a*b' })).rejects.toThrow(POST)
  })

  it.each([
    [{}, { [POST]: 't' }, [200, 403, 403, 403, 403]],
    [{}, { [STREAM]: 't' }, [403, 403, 200, 403, 403]],
    [{}, { [POST]: '' }, [403, 403, 403, 403, 403]],
    [{}, { [POST]: 'x, t2*', [STREAM]: '*' }, [403, 200, 200, 200, 403]],
    [SECURE, {}, [200, 200, 200, 200, 200]],
    [SECURE, { [POST]: 't' }, [200, 403, 200, 200, 200]],
  ])('decide what is served (%#)', async (settings, lists, expected) => {
    const { admin, post, open } = await start(settings, {}, lists)
    await admin.createTopics([{ name: 't2' }])
    const responses = [
      await post('/topics/t', '1', BASIC),
      await post('/topics/t2/partitions/0', '1', BASIC),
      await open('/topics/t/events', BASIC),
      await open('/topics/t/events?topic=t2', BASIC),
      await open('/events?topic=__millrace_keys', BASIC),
    ]
    expect(responses.map(({ status }) => status)).toEqual(expected)
  })
})

it.each([
  [{}, { host: 'localhost:1' }, 200],
  [{}, { host: '[::1]:1' }, 200],
  [{}, { host: '192.0.2.1:1' }, 403],
  [{}, { host: 'localhost:1', 'x-forwarded-for': '192.0.2.1' }, 403],
  [{}, { host: 'localhost:1', 'x-forwarded-host': 'localhost:3000' }, 200],
  [{}, { host: 'localhost:1', 'x-forwarded-host': 'broker.example' }, 403],
  [{ 'websocket.origins': 'http://localhost:*' }, { host: '192.0.2.1:1' }, 200],
])('with %j, a page of localhost that sends %j gets %i', async (settings, headers, status) => {
  const { post } = await start(settings)
  expect(await post('/topics/t', '1', { origin: 'http://localhost:3000', ...headers })).toMatchObject({
    status,
  })
})

describe('a proxy', () => {
  const PROXIED = { 'x-forwarded-for': '192.0.2.1' }
  const UPGRADE = {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': btoa('sixteen-byte-key'),
    'sec-websocket-protocol': 'kafka',
  }
  const statusOf = (url, path, headers) =>
    new Promise((resolve, reject) => {
      const end = (response) => resolve(response.destroy().statusCode)
      get(url, { path, headers, agent: false }, end).on('upgrade', end).on('error', reject)
    })
  const LISTED = { [STREAM]: 't' }
  const OPEN = [200, 200, 200, 101]

  it.each([
    [LISTED, PROXIED, [200, 200, 403, 403]],
    [{ [STREAM]: '*' }, PROXIED, [200, 200, 403, 403]],
    [LISTED, {}, OPEN],
    [{ [POST]: '*', [STREAM]: '*' }, PROXIED, OPEN],
    [{ ...LISTED, 'websocket.advertised.address': 'log.example:443' }, PROXIED, OPEN],
    [{ ...LISTED, ...SECURE }, { ...PROXIED, ...BASIC }, OPEN],
  ])('reaches nothing but the listed topics without a login (%#)', async (settings, headers, expected) => {
    const { url } = await start(settings, {}, {})
    expect([
      await statusOf(url, '/topics/t/events', headers),
      await statusOf(url, '/healthz', headers),
      await statusOf(url, '/subjects', headers),
      await statusOf(url, '/', { ...headers, ...UPGRADE }),
    ]).toEqual(expected)
  })

  it.each([
    [{}, PROXIED, 403],
    [{}, {}, 101],
    [{ 'cluster.secret': 'x7'.repeat(20) }, PROXIED, 101],
  ])('passes another node only if a secret guards the cluster (%#)', async (settings, headers, expected) => {
    const [port] = await freePorts(1)
    const address = `127.0.0.1:${port}`
    const cluster = {
      listeners: `any://${address}`,
      'node.id': 1,
      'cluster.id': 'fvPibgB87sRG_-gyOD6VAQ',
      'controller.quorum.voters': `1@${address}`,
    }
    const { url } = await start({ ...cluster, ...settings }, {}, LISTED)
    const upgrade = { ...headers, ...UPGRADE, 'sec-websocket-protocol': 'millrace-peer' }
    expect(await statusOf(url, '/', upgrade)).toBe(expected)
  })

  it.each([
    ['/config/..%2Ftopics%2Ft?defaultToGlobal=true', 400],
    ['/config/%2e%2E%2fevents?defaultToGlobal=true', 400],
    ['/config/a%2F..b..?defaultToGlobal=true', 200],
    ['/topics/t/events?key=/../', 200],
  ])('cannot be made to pass another route as %s', async (path, status) => {
    expect(await statusOf((await start()).url, path, {})).toBe(status)
  })
})

it('makes a token for a prefix only on request, because a visitor may choose a name with a *', async () => {
  const { open } = await start(SECURE)
  for (const field of ['topics', 'groups', 'transactionalIds'])
    await expect(tokenOf({ [field]: ['user-*'] })).rejects.toThrow("write { prefix: 'user-' }")
  await expect(tokenOf({ topics: [{ prefix: undefined }] })).rejects.toThrow('topics must be')
  const headers = bearer(await tokenOf({ topics: [{ prefix: 'user-' }] }))
  expect((await open('/topics/user-1/events', headers)).status).toBe(200)
  expect((await open('/topics/t/events', headers)).status).toBe(403)
})

describe('the token of a job', () => {
  async function startQueue() {
    const broker = await start(SECURE)
    const jobs = broker.client.jobs('q', { outcomes: true, deliveryLimit: 1 })
    const follow = async ({ outcomeStream: { topics, keys } }) => {
      const token = await tokenOf({ topics, keys: [...keys, 'end'] })
      const page = await broker.open('/topics/q-outcomes/events?from=beginning', bearer(token))
      await page.take(1, 'ready')
      return page
    }
    const read = async (...pages) => {
      await broker.client.producer().send({ topic: 'q-outcomes', key: 'end', value: 'end' })
      await until('the pages have read all', () => pages.every(({ values }) => values.includes('end')))
      return pages.map(({ values }) =>
        values.slice(0, values.indexOf('end')).map((value) => JSON.parse(value)),
      )
    }
    return { ...broker, jobs, follow, read }
  }

  it('is refused with undefined keys', async () => {
    await expect(tokenOf({ keys: undefined })).rejects.toThrow('keys is undefined')
  })

  it('reads that job, its replacement and its redrive, live and from any position', async () => {
    const { admin, jobs, follow, read } = await startQueue()
    let failures = 1
    void jobs.run(({ value }) => {
      if (value === 'doomed' || (value === 'flaky' && failures-- > 0)) throw new RejectError('Later')
      return value
    })
    const name = 'export/1'
    const [added, live] = [[], []]
    const add = async (value, options = {}) => {
      added.push(await jobs.add(value, { name, ...options }))
      live.push(await follow(added.at(-1)))
      if (options.notBefore === undefined)
        await added
          .at(-1)
          .result()
          .catch(() => null)
    }
    await add('earlier')
    await add('replaced', { notBefore: Date.now() + 3_600_000 })
    await add('replacement', { ifExists: 'replace' })
    await add('flaky')
    await until('it is redriven', async () => (await admin.redriveDeadLetters('q')) === 1)
    await until('it has run', async () => (await jobs.get(name)).state === 'completed')
    await add('later', { ifExists: 'replace' })
    await add('doomed', { ifExists: 'replace' })
    const pages = [...live.slice(1), ...(await Promise.all(added.slice(1).map(follow)))]
    const seen = (await read(...pages)).map((all) => all.map(({ result, error }) => result ?? error))
    const expected = [['replacement'], ['replacement'], ['Later', 'flaky'], ['later'], ['Later']]
    expect(seen).toEqual([...expected, ...expected])
  })

  it.each(['cancelled', 'rejected after a replacement', 'completed after a cancelled replacement'])(
    'reads no later job of its name that is %s',
    async (ending) => {
      const { jobs, follow, read } = await startQueue()
      const options = { name: 'export/1', ifExists: 'replace' }
      let release = null
      void jobs.run(async ({ value }) => {
        if (value === 'slow') await new Promise((resolve) => (release = resolve))
        if (value === 'slow' && ending.startsWith('rejected')) throw new RejectError('Private')
        return value
      })
      const own = await jobs.add('own', options)
      await own.result()
      const page = await follow(own)
      const add = (value) => jobs.add(value, { ...options, notBefore: 4_102_444_800_000 })
      const later = ending === 'cancelled' ? await add('waiting') : await jobs.add('slow', options)
      const laterPage = await follow(later)
      if (ending !== 'cancelled') await until('it runs', () => release !== null).then(() => add('next'))
      if (!ending.startsWith('rejected')) await jobs.cancel(options.name)
      release?.()
      await until('it has ended', () =>
        laterPage.values.some((text) => JSON.parse(text).offset === later.offset),
      )
      expect((await read(page))[0].map(({ result }) => result)).toEqual(['own'])
    },
  )

  it('can be one of 100 in a token', async () => {
    const { jobs, open } = await startQueue()
    const added = await Promise.all(
      Array.from({ length: 100 }, (_, name) => jobs.add(1, { name: `${name}` })),
    )
    const token = await tokenOf({
      topics: ['q-outcomes'],
      keys: added.flatMap((job) => job.outcomeStream.keys),
    })
    expect((await open(added[0].outcomeStream.path, bearer(token))).status).toBe(200)
  })

  it('shows only the message of a RejectError, while other readers keep the whole error', async () => {
    const { jobs, follow, read, open } = await startQueue()
    const handlers = [
      () => Promise.reject(new Error('hunter2')),
      () => Promise.reject(new RejectError('Too long', { cause: new Error('hunter2') })),
      () => ({ toJSON: () => assert.fail('hunter2') }),
    ]
    void jobs.run(({ value }) => handlers[value]())
    const added = await Promise.all(handlers.map((_, index) => jobs.add(index)))
    for (const job of added) await expect(job.result()).rejects.toThrow('hunter2')
    const seen = (await read(...(await Promise.all(added.map(follow))))).flat()
    expect(seen.map(({ error }) => error)).toEqual([
      'The job has failed.',
      'Too long',
      'The result of the job could not be stored.',
    ])
    expect(JSON.stringify(seen)).not.toContain('hunter2')
    const [{ value }] = await (await open(added[0].outcomeStream.path, BASIC)).take(1)
    expect(value).toContain('hunter2')
  })
})
