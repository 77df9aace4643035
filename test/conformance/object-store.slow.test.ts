/** What every adapter of the object store port promises: `src/env/object-store.ts` as claims. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { nodeEnv } from '../../src/env/node/index.ts'
import type { ObjectStore, OpenObjectStore } from '../../src/env/object-store.ts'
import { Simulation } from '../../src/env/sim/simulation.ts'
import { startMinio, type Minio } from '../support/minio.ts'
import { listNames, outcome, outcomesOfAll, readText, utf8 } from '../support/object-stores.ts'
import { minio, skipUnless } from '../support/programs.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

interface Subject {
  /** Stores of one name share their objects. */
  readonly open: (name: string) => ObjectStore
  readonly openUrl: OpenObjectStore
  readonly drive: (work: Promise<void>) => Promise<void>
}

const { openObjectStore } = nodeEnv()

describe('simulated', () =>
  conformance(() => {
    const simulation = new Simulation({ seed: 1 })
    const openUrl = simulation.env('a').openObjectStore!
    const open = (name: string) => openUrl({ url: `s3://bucket/${name}` })
    return { open, openUrl, drive: (work) => simulation.runUntil(work) }
  }))

describe('directory', () =>
  conformance(() => {
    const parent = temporaryDirectory('object store')
    const open = (name: string) => openObjectStore({ url: pathToFileURL(join(parent, name)).href })
    return { open, openUrl: openObjectStore, drive: (work) => work }
  }))

skipUnless(minio())('S3', () => {
  let server: Minio
  let count = 0
  beforeAll(async () => {
    server = await startMinio()
  })
  afterAll(() => server.stop())
  conformance(() => {
    const parent = `test-${count++}`
    const open = (name: string) => openObjectStore(server.options(`${parent}/${name}`))
    return { open, openUrl: openObjectStore, drive: (work) => work }
  })
})

function conformance(create: () => Subject): void {
  const claim = (name: string, check: (store: ObjectStore, subject: Subject) => Promise<void>): void =>
    test(name, async () => {
      const subject = create()
      const opened: ObjectStore[] = []
      const open = (name: string) => opened[opened.push(subject.open(name)) - 1]!
      try {
        await subject.drive(check(open('store'), { ...subject, open }))
      } finally {
        for (const store of opened) store.close()
      }
    })
  const putAll = async (store: ObjectStore, keys: string[]): Promise<void> => {
    for (let index = 0; index < keys.length; index += 32)
      await Promise.all(keys.slice(index, index + 32).map((key) => store.put(key, utf8(key))))
  }

  claim('an object is its chunks in order, and is independent of them afterwards', async (store) => {
    const whole = randomBytes(9_000_000)
    const source = Buffer.from(whole)
    const cuts = [0, 0, 1, 70_000, 70_000, 6_000_001, whole.length]
    await store.put(
      'a/b/c.log',
      cuts.slice(1).map((end, index) => source.subarray(cuts[index], end)),
    )
    source.fill(0)
    ;(await store.get('a/b/c.log')).fill(0)
    expect(whole.equals(await store.get('a/b/c.log'))).toBe(true)
    const part = await store.get('a/b/c.log', { position: 3, length: 5_000_000 })
    expect(whole.subarray(3, 5_000_003).equals(part)).toBe(true)
  })

  claim('a range is shortened only by the end of the object', async (store) => {
    await store.put('digits', utf8('0123456789'))
    await store.put('empty', [])
    const read = async (key: string, position: number, length: number) =>
      new TextDecoder().decode(await store.get(key, { position, length }))
    expect(await read('digits', 0, 1)).toBe('0')
    expect(await read('digits', 2, 3)).toBe('234')
    expect(await read('digits', 0, 100)).toBe('0123456789')
    expect(await read('digits', 9, 2)).toBe('9')
    expect(await read('digits', 10, 1)).toBe('')
    expect(await read('digits', 2 ** 33, 1)).toBe('')
    expect(await read('empty', 0, 1)).toBe('')
    expect(await store.get('empty')).toEqual(new Uint8Array(0))
  })

  claim('a missing object is named', async (store) => {
    const missing = (key: string) =>
      `OBJECT_NOT_FOUND: Cannot read ${store.url}/${key}: the object does not exist`
    expect(await outcome(store.get('a'))).toBe(missing('a'))
    await store.put('a/b', utf8('x'))
    expect(await outcome(store.get('a'))).toBe(missing('a'))
    expect(await outcome(store.get('a/c', { position: 5, length: 1 }))).toBe(missing('a/c'))
  })

  claim('a put replaces an object unless it must be absent', async (store) => {
    await store.put('a', utf8('first'), { ifAbsent: true })
    expect(await outcome(store.put('a', utf8('second'), { ifAbsent: true }))).toMatch(/^OBJECT_EXISTS/)
    expect(await readText(store, 'a')).toBe('first')
    await store.put('a', utf8('3'))
    expect(await readText(store, 'a')).toBe('3')
    await store.remove(['a'])
    await store.put('a', utf8('fourth'), { ifAbsent: true })
    expect(await readText(store, 'a')).toBe('fourth')
  })

  claim('exactly one of several conditional writers wins', async (store, { open }) => {
    const writers = Array.from({ length: 8 }, () => open('store'))
    for (let round = 0; round < 5; round++) {
      const key = `race/${round}/owner`
      const results = await Promise.all(
        writers.map((writer, index) => outcome(writer.put(key, utf8(`${index}`), { ifAbsent: true }))),
      )
      expect(results.filter((result) => result.startsWith('OBJECT_EXISTS'))).toHaveLength(7)
      expect(await readText(store, key)).toBe(`${results.indexOf('ok')}`)
    }
  })

  claim('a reader sees the old or the new object, never a mixture', async (store) => {
    const version = (value: number) => [new Uint8Array(300_000).fill(value)]
    await store.put('a', version(0))
    for (let value = 1; value < 6; value++) {
      const read = async () => {
        for (let count = 0; count < 4; count++) {
          const bytes = await store.get('a')
          expect([bytes.length, bytes.every((byte) => byte === bytes[0])]).toEqual([300_000, true])
        }
      }
      await Promise.all([store.put('a', version(value)), read()])
    }
  })

  claim('a listing has the direct children in order, with sizes', async (store) => {
    expect(await listNames(store)).toEqual([])
    await putAll(store, ['d/a/1', 'd/a/2', 'd/a-1/1', 'd/a.x', 'd/a0', 'd/B', 'd/z/y/x', 'd2/q', 'top'])
    const objects = []
    for await (const { name, sizeBytes } of store.list('d/')) objects.push(`${name} ${sizeBytes}`)
    expect(objects).toEqual(['B 3', 'a-1/ 0', 'a.x 5', 'a/ 0', 'a0 4', 'z/ 0'])
    expect(await listNames(store)).toEqual(['d/', 'd2/', 'top'])
    expect(await listNames(store, 'none/')).toEqual([])
  })

  claim('a listing starts after any name', async (store) => {
    await putAll(store, ['d/a/1', 'd/a-1/1', 'd/a.x', 'd/a0', 'd/B', 'd/z/y/x'])
    const all = await listNames(store, 'd/')
    for (const after of [...all, '', '0', 'a', 'a-1', 'b', 'z', 'zz'])
      expect(await listNames(store, 'd/', after), after).toEqual(all.filter((name) => name > after))
  })

  claim('listings and removals go beyond one page', async (store) => {
    const names = Array.from({ length: 1030 }, (_, index) => `${index}`.padStart(4, '0'))
    const keys = names.map((name, index) => (index % 100 === 99 ? `many/${name}/x` : `many/${name}`))
    await putAll(store, keys)
    const listed = keys.map((key) => key.slice('many/'.length).replace(/x$/, ''))
    expect(await listNames(store, 'many/')).toEqual(listed)
    expect(await listNames(store, 'many/', '0009')).toEqual(listed.slice(10))
    await store.remove(keys.slice(1))
    expect(await listNames(store, 'many/')).toEqual(['0000'])
  })

  claim('a subdirectory goes with its last object, and missing objects are ignored', async (store) => {
    await store.remove(['none'])
    await putAll(store, ['a/b/1', 'a/b/2', 'c'])
    await store.remove([])
    await store.remove(['a/b/1', 'a/b/1', 'x/y'])
    expect(await listNames(store)).toEqual(['a/', 'c'])
    await store.remove(['a/b/2'])
    expect(await listNames(store)).toEqual(['c'])
  })

  claim('a put survives the removal of its neighbours', async (store, { open }) => {
    const churn = async (writer: ObjectStore, key: string) => {
      for (let round = 0; round < 15; round++) {
        await writer.put(key, utf8(`${round}`))
        expect(await readText(writer, key)).toBe(`${round}`)
        await writer.remove([key])
      }
    }
    await Promise.all(['1', '2', '3'].map((name) => churn(open('store'), `a/b/c/${name}`)))
    expect(await listNames(store)).toEqual([])
  })

  claim('no key leads out of the store', async (store, { open }) => {
    const neighbour = open('store2')
    await neighbour.put('a', utf8('theirs'))
    for (const key of ['../store2/a', '', '/a', 'a/', 'a//b', '.', 'a b', 'a\\b', '~tmp/a']) {
      const calls = [store.put(key, []), store.get(key), store.remove([key]), listNames(store, `${key}/`)]
      for (const result of await Promise.all(calls.map(outcome)))
        expect(result, key).toMatch(/^STORE_INVALID_URL: .*invalid key/)
    }
    expect(await listNames(store)).toEqual([])
    expect(await readText(neighbour, 'a')).toBe('theirs')
  })

  claim('close fails the calls in progress and later ones', async (store) => {
    await store.put('b', utf8('x'))
    const running = outcomesOfAll(store)
    store.close()
    for (const result of [...(await running), ...(await outcomesOfAll(store))])
      expect(result).toMatch(/^STORE_UNAVAILABLE: .*the store is closed$/)
  })

  test('an invalid URL is refused without being repeated', () => {
    const { openUrl } = create()
    const urls = [
      '',
      '/dir',
      'file://dir',
      'file:///',
      's3://',
      's3://B',
      's3://bucket/../a',
      's3://a:hunter2@b',
    ]
    for (const url of urls)
      expect(() => openUrl({ url }), url).toThrow(
        expect.objectContaining({
          code: 'STORE_INVALID_URL',
          message: expect.not.stringContaining('hunter2'),
        }),
      )
  })
}
