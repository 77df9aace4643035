/** The S3 adapter against a real MinIO behind the fault proxy. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { HeadObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest'
import { nodeEnv } from '../../../src/env/node/index.ts'
import type { ObjectStoreOptions } from '../../../src/env/object-store.ts'
import { reservePorts } from '../../support/free-ports.ts'
import { isolateAwsSdk, MINIO_KMS_KEY_ID, startMinio, type Minio } from '../../support/minio.ts'
import { listNames, outcome, outcomesOfAll, readText, utf8 } from '../../support/object-stores.ts'
import { minio, skipUnless } from '../../support/programs.ts'
import { S3FaultProxy, type ProxiedRequest } from '../../support/s3-fault-proxy.ts'
import { seedFromEnv } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

const NO_KEYS = { accessKeyId: undefined, secretAccessKey: undefined }

skipUnless(minio())('the S3 adapter', () => {
  let server: Minio
  let proxy: S3FaultProxy
  let testCount = 0
  beforeAll(async () => {
    server = await startMinio()
    proxy = await S3FaultProxy.start(server.endpoint, seedFromEnv('S3 faults'))
  })
  afterEach(() => {
    proxy.heal()
    isolateAwsSdk()
    testCount++
  })
  afterAll(async () => {
    await proxy.close()
    await server.stop()
  })

  function open(options: Partial<ObjectStoreOptions> = {}) {
    const defaults = { ...server.options(`${testCount}`), endpoint: proxy.endpoint }
    const store = nodeEnv().openObjectStore({ ...defaults, ...options })
    onTestFinished(() => store.close())
    return store
  }

  function record(): ProxiedRequest[] {
    const requests: ProxiedRequest[] = []
    proxy.intercept = (request) => void requests.push(request)
    return requests
  }

  const times4 = (pattern: RegExp) => Array.from({ length: 4 }, () => expect.stringMatching(pattern))

  test('hashes a payload once, signs that hash, and reuses its connection', async () => {
    const store = open()
    const requests = record()
    const before = proxy.counters.connections
    await store.put('a', [randomBytes(1_000_000)])
    await store.get('a')
    await outcome(store.get('missing'))
    await store.remove(['a'])
    expect(proxy.counters.connections - before).toBe(1)
    expect(requests[0].headers['x-amz-content-sha256']).toBe('UNSIGNED-PAYLOAD')
    for (const { headers } of [requests[0], requests[3]]) {
      expect(headers.authorization).toContain('content-md5')
      expect(Object.keys(headers).filter((name) => /checksum|expect|trailer/.test(name))).toEqual([])
    }
  })

  const crcOf = ({ headers }: ProxiedRequest) => headers['x-amz-checksum-crc32c']

  test('uploads large objects with a signed CRC-32C, and repeats one that the store received damaged', async () => {
    const store = open()
    await store.put('a', [randomBytes(2 ** 20)])
    const requests = record()
    const chunks = [randomBytes(3_000_000), randomBytes(7)]
    await store.put('b', chunks)
    expect(requests.map(({ headers }) => headers['content-md5'])).toEqual([undefined])
    expect(requests[0].headers.authorization).toContain('x-amz-checksum-crc32c')
    proxy.heal()
    proxy.failNext('corrupt')
    await store.put('c', chunks)
    expect(Buffer.concat(chunks).equals(await store.get('c'))).toBe(true)
    expect(await listNames(store)).toEqual(['a', 'b', 'c'])
  })

  test.each([
    ['refuses', { status: 400, code: 'InvalidArgument' }],
    ['fails with 500 on', { status: 500, code: 'InternalError' }],
    ['has an unusual status for', { status: 422, code: 'BadChecksum' }],
    ['resets the connection on', 'reset'],
    ['ignores', { status: 200, headers: { etag: '"1"' } }],
  ])('falls back to MD5 where the store %s CRC-32C', async (_how, reply) => {
    const store = open()
    const bytes = randomBytes(2 ** 20)
    let crcCount = 0
    proxy.intercept = (request) => (crcOf(request) !== undefined && ++crcCount > 0 ? reply : undefined)
    for (const key of ['a', 'b', 'c']) await store.put(key, [bytes])
    expect(bytes.equals(await store.get('a'))).toBe(true)
    expect(crcCount).toBeLessThanOrEqual(2)
  })

  test('retries a write that is denied once', async () => {
    proxy.failNext({ status: 403, code: 'AccessDenied' })
    await open().put('a', utf8('kept'))
    expect(await open().get('a')).toEqual(utf8('kept')[0])
  })

  test('retries throttling, conflicts, cut connections and damaged uploads', async () => {
    const store = open()
    const bytes = randomBytes(1_000_000)
    proxy.failNext('error', { status: 409, code: 'ConditionalRequestConflict' }, 'corrupt')
    await store.put('a', [bytes], { ifAbsent: true })
    proxy.failNext('cut', 'reset', 'cut')
    expect(bytes.equals(await store.get('a'))).toBe(true)
    proxy.failNext('cut', 'error')
    expect(await listNames(store)).toEqual(['a'])
    const entry = '<Error><Key>a</Key><Code>InternalError</Code></Error>'
    proxy.failNext('reset', { status: 200, body: `<DeleteResult>${entry}</DeleteResult>` })
    await store.remove(['a'])
    expect(await listNames(store)).toEqual([])
  })

  test('gives up after four attempts', async () => {
    proxy.setFaults({ error: 1 })
    const requests = record()
    expect(await outcomesOfAll(open())).toEqual(times4(/^STORE_UNAVAILABLE: .* answered 503 \(SlowDown/))
    expect(requests).toHaveLength(16)
  })

  test('reports its own earlier attempt as an existing object', async () => {
    proxy.failNext('cut')
    expect(await outcome(open().put('a', utf8('x'), { ifAbsent: true }))).toMatch(/^OBJECT_EXISTS/)
    expect(await readText(open(), 'a')).toBe('x')
  })

  test.each(['stall', 'stallBody'] as const)('has a deadline for %s', async (fault) => {
    await open().put('b', [randomBytes(100_000)])
    proxy.setFaults({ [fault]: 1 })
    expect(await outcomesOfAll(open({ timeoutMs: 300 }))).toEqual(
      times4(/^STORE_UNAVAILABLE: .*no progress for 300 ms while waiting for http:\/\/127/),
    )
  })

  test('recovers from an outage', async () => {
    const store = open()
    await store.put('b', utf8('x'))
    proxy.setOutage(true)
    expect(await outcomesOfAll(store)).toEqual(times4(/^STORE_UNAVAILABLE: .*the connection to .* was cut/))
    proxy.setOutage(false)
    expect(await outcomesOfAll(store)).toEqual(['ok', 'ok', 'ok', 'ok'])
  })

  test('never returns wrong bytes or loses a confirmed put under mixed faults', async () => {
    const store = open({ timeoutMs: 500 })
    const before = proxy.counters.faults
    proxy.setFaults({ error: 0.1, cut: 0.15, reset: 0.05, corrupt: 0.1, stall: 0.03, stallBody: 0.03 })
    const confirmed = new Map<string, Buffer>()
    const work = async (worker: number) => {
      for (let round = 0; round < 6; round++) {
        const [key, bytes] = [`${worker}/${round}`, randomBytes(200_000)]
        if ((await outcome(store.put(key, [bytes]))) !== 'ok') continue
        confirmed.set(key, bytes)
        const check = store.get(key, { position: 7, length: 150_000 }).then((read) => {
          expect(bytes.subarray(7, 150_007).equals(read)).toBe(true)
        })
        expect(await outcome(check)).toMatch(/^(ok|STORE_UNAVAILABLE)/)
      }
    }
    await Promise.all([0, 1, 2, 3, 4, 5].map(work))
    proxy.heal()
    expect(proxy.counters.faults - before).toBeGreaterThan(5)
    expect(confirmed.size).toBeGreaterThan(0)
    const patient = open()
    for (const [key, bytes] of confirmed) expect(bytes.equals(await patient.get(key))).toBe(true)
  })

  test.each([
    [{ accessKeyId: 'wrong-key' }, /^STORE_DENIED: .*rejected the credentials \(InvalidAccessKeyId\)/],
    [{ secretAccessKey: 'wrong-key' }, /^STORE_DENIED: .*rejected the credentials \(SignatureDoesNotMatch\)/],
    [{ secretAccessKey: undefined }, /^STORE_DENIED: .*Set both or neither/],
    [NO_KEYS, /^STORE_DENIED: .*no credentials were found/],
    [{ url: 's3://absent/a' }, /^STORE_NOT_FOUND: .*the bucket absent does not exist at http.*Create it/],
    // MinIO names its region in every refusal but that of DeleteObjects.
    [
      { region: 'eu-west-1' },
      /^STORE_NOT_FOUND: Cannot (remove .*another region|.*Set the region to us-east-1)/,
    ],
  ])('names the cause and remedy for %j', async (options, expected) => {
    const store = open({ ...options, endpoint: server.endpoint })
    expect(await outcomesOfAll(store)).toEqual(times4(expected))
    const error = await store.put('large', [new Uint8Array(32 * 1024 * 1024)]).catch((failure) => failure)
    expect(`${error.code}: ${error.message}`).toMatch(expected)
    expect(inspect(error, { depth: 10 })).not.toMatch(/wrong-key|dummy-/)
  })

  test.each([
    [{ status: 403, code: 'RequestTimeTooSkewed' }, /^STORE_UNAVAILABLE: .*Synchronize the clocks/],
    [{ status: 403, code: 'AccessDenied' }, /^STORE_DENIED: .*s3:ListBucket/],
    [{ status: 400, code: 'ExpiredToken' }, /^STORE_DENIED: .*expired/],
    [{ status: 400, code: 'dummy-access-key' }, /^STORE_UNAVAILABLE: .*answered 400 \(\[hidden\]/],
    [{ status: 301, headers: { 'x-amz-bucket-region': 'eu-north-1' } }, /Set the region to eu-north-1/],
    [{ status: 404, body: 'Not found' }, /^STORE_UNAVAILABLE: .*endpoint is that of an S3 API/],
  ])('explains the response %j', async (reply, expected) => {
    proxy.intercept = () => reply
    expect(await outcomesOfAll(open())).toEqual(times4(expected))
  })

  test('does not take a web server for a store', async () => {
    proxy.intercept = () => ({ status: 200, body: '<html><body>Welcome</body></html>' })
    const [put, get, list] = await outcomesOfAll(open())
    for (const result of [put, get, list]) expect(result).toMatch(/^STORE_UNAVAILABLE: .*response is invalid/)
  })

  test('checks the range that it receives', async () => {
    const range = { position: 2, length: 3 }
    proxy.failNext({ status: 200, body: '0123456789', headers: { etag: '"1"' } })
    expect(await open().get('a', range)).toEqual(utf8('234')[0])
    const headers = { etag: '"1"', 'content-range': 'bytes 2-3/10' }
    proxy.intercept = () => ({ status: 206, body: '23', headers })
    expect(await outcome(open().get('a', range))).toMatch(/another range/)
  })

  test('names an unreachable or invalid endpoint', async () => {
    const endpoint = `http://127.0.0.1:${(await reservePorts(1))[0]}`
    expect(await outcomesOfAll(open({ endpoint }))).toEqual(times4(/is unreachable \(connect ECONNREFUSED/))
    for (const invalid of ['127.0.0.1:1', 'http://a:b@127.0.0.1:1'])
      expect(() => open({ endpoint: invalid })).toThrow('the endpoint must be an http:// or https:// URL')
  })

  test('removes objects one by one where DeleteObjects is missing', async () => {
    const store = open()
    const keys = Array.from({ length: 11 }, (_, index) => `${index}`)
    await Promise.all(keys.map((key) => store.put(key, [])))
    let batchCount = 0
    proxy.intercept = ({ method }) =>
      method === 'POST' && ++batchCount > 0 ? { status: 501, code: 'NotImplemented' } : undefined
    await store.remove(keys.slice(2))
    await store.remove(['1', 'missing'])
    expect([await listNames(store), batchCount]).toEqual([['0'], 1])
  })

  test('fails a removal if one key is refused', async () => {
    const entry = '<Error><Key>a</Key><Code>AccessDenied</Code></Error>'
    proxy.intercept = () => ({ status: 200, body: `<DeleteResult>${entry}</DeleteResult>` })
    expect(await outcome(open().remove(['a', 'b']))).toMatch(/^STORE_DENIED: Cannot remove 2 objects/)
  })

  test('omits objects whose names are not keys', async () => {
    for (const name of ['a b', 'ok'])
      await server.client.send(
        new PutObjectCommand({ Bucket: server.bucket, Key: `${testCount}/${name}`, Body: '' }),
      )
    expect(await listNames(open())).toEqual(['ok'])
  })

  test.each([
    [{ serverSideEncryption: 'AES256' }, 'AES256'],
    [{ serverSideEncryption: 'aws:kms', kmsKeyId: MINIO_KMS_KEY_ID }, 'aws:kms'],
  ] as const)('encrypts with %j', async (options, expected) => {
    const store = open(options)
    await store.put('a', utf8('0123456789'))
    const head = new HeadObjectCommand({ Bucket: server.bucket, Key: `${testCount}/a` })
    expect((await server.client.send(head)).ServerSideEncryption).toBe(expected)
    expect(await store.get('a', { position: 8, length: 5 })).toEqual(utf8('89')[0])
  })

  test('takes credentials from the environment once they appear, and has a default region', async () => {
    const store = open({ ...NO_KEYS, region: undefined })
    expect(await outcome(store.put('a', []))).toMatch(/^STORE_DENIED/)
    const { accessKeyId, secretAccessKey } = server.options()
    Object.assign(process.env, { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey })
    expect(await outcome(store.put('a', []))).toBe('ok')
  })

  test('has a deadline for a web identity lookup, and repeats one that hung', async () => {
    const token = join(temporaryDirectory('token'), 'token')
    writeFileSync(token, 'dummy-token')
    Object.assign(process.env, {
      AWS_WEB_IDENTITY_TOKEN_FILE: token,
      AWS_ROLE_ARN: 'arn:aws:iam::000000000000:role/dummy',
      AWS_ENDPOINT_URL: proxy.endpoint,
      AWS_ENDPOINT_URL_STS: proxy.endpoint,
    })
    const { accessKeyId, secretAccessKey } = server.options()
    const keys = `<AccessKeyId>${accessKeyId}</AccessKeyId><SecretAccessKey>${secretAccessKey}</SecretAccessKey>`
    const result = `<AssumeRoleWithWebIdentityResult><Credentials>${keys}</Credentials></AssumeRoleWithWebIdentityResult>`
    const body = `<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`
    proxy.failNext('stall', { status: 200, body })
    const store = open({ ...NO_KEYS, timeoutMs: 2000 })
    expect(await outcome(store.put('a', []))).toMatch(/no progress .* waiting for credentials/)
    expect(await outcome(store.put('a', []))).toBe('ok')
  })
})
