/** The key store for users whom ACLs restrict. */
import { expect, it } from 'vitest'
import { collect } from '../../client/keys/support.ts'
import { errorsOf, saslOf, startSecured } from './support.ts'

const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' }

async function start(settings = {}) {
  const secured = await startSecured({ users: ['alice', 'bob', 'eve'], settings })
  const { cluster, grant } = secured
  await grant('alice', 'READ TOPIC @keys/a/*', 'WRITE TOPIC @keys/a/*', '!READ TOPIC @keys/a/secret')
  await grant('bob', 'READ TOPIC @keys/*', 'WRITE TOPIC @keys/b/*')
  await grant('eve', 'ALL TOPIC k*', 'ALL GROUP *')
  const clients = ['admin', 'alice', 'bob', 'eve'].map((user) => [
    user,
    cluster.client(user, { sasl: saslOf(user) }),
  ])
  return { ...secured, ...Object.fromEntries(clients), run: (goal) => cluster.run(goal) }
}

it('allows keys by prefix, and hides denied ones from lists and watches', async () => {
  const { admin, alice, bob, run } = await start()
  const keys = alice.keys()
  const seen = collect(keys.watch('a/', { afterRevision: 0 }))
  await run(
    admin.keys().compareAndSet(
      [],
      ['a/open', 'a/secret', 'b/1'].map((key) => ({ key, value: 'v' })),
    ),
  )
  for (const call of [
    () => keys.get('b/1'),
    () => keys.get('a/secret'),
    () => keys.list(''),
    () => keys.watch('b/', { afterRevision: 0 }).next(),
    () => keys.compareAndSet([{ key: 'b/1', value: 'v' }], [{ key: 'a/1', value: '' }]),
    () =>
      keys.compareAndSet(
        [],
        [
          { key: 'a/1', value: '' },
          { key: 'b/1', delete: true },
        ],
      ),
    () => alice.lock('b/job', () => 0),
    () => bob.keys().put('a/open', 'w'),
  ])
    await expect(run(call()), String(call)).rejects.toMatchObject(DENIED)
  await expect(run(keys.raiseRevision(9))).rejects.toMatchObject({ code: 'CLUSTER_AUTHORIZATION_FAILED' })

  expect(await run(keys.list('a/'))).toMatchObject({ revision: 1, entries: [{ key: 'a/open' }] })
  await run(keys.delete('a/open'))
  await run(() => seen.length === 2)
  expect(seen.flatMap(({ changes }) => changes.map(({ key }) => key))).toEqual(['a/open', 'a/open'])
  expect(await run(alice.lock('a/job', () => 'held'))).toBe('held')
})

it('K4: fails a watch that loses its right, and no other watch of its client', async () => {
  const { cluster, grant, admin, alice, run } = await start()
  const denied = alice.keys().watch('a/x', { afterRevision: 0 })
  const seen = collect(alice.keys().watch('a/y', { afterRevision: 0 }))
  await cluster.pass(7000)
  await grant('alice', '!READ TOPIC @keys/a/x*')
  await cluster.pass(6000)
  await run(
    admin.keys().compareAndSet(
      [],
      ['a/x', 'a/y'].map((key) => ({ key, value: '' })),
    ),
  )
  await cluster.pass(500)
  expect(seen).toHaveLength(1)
  await expect(run(denied.next())).rejects.toMatchObject(DENIED)
})

it('denies every API to a user without rights on keys', async () => {
  const { admin, eve, connect, run } = await start()
  await run(admin.keys().lease())
  await expect(run(eve.keys().get('k'))).rejects.toMatchObject(DENIED)
  const call = await connect('eve', 1, 'websocket')
  for (const api of [
    'GetKey',
    'ListKeys',
    'ChangeKeys',
    'WatchKeys',
    'RenewLeases',
    'RevokeLease',
    'ListLeases',
  ])
    expect(errorsOf(await call(api, {})), api).toEqual([DENIED.code])
  expect(errorsOf(await call('ChangeKeys', { grantedTtlMs: 1000 }))).toEqual([DENIED.code])
})

it('keeps a lease from other users', async () => {
  const { admin, alice, bob, connect, run } = await start()
  const lease = await run(alice.keys().lease())
  await expect(run(bob.keys().put('b/1', '', { lease }))).rejects.toMatchObject({ code: 'LEASE_EXPIRED' })
  await expect(run(bob.keys().revokeLease(lease.id))).rejects.toMatchObject(DENIED)
  const call = await connect('bob', 1, 'websocket')
  expect((await call('RenewLeases', { leaseIds: [lease.id] })).endedIds).toEqual([lease.id])
  expect(await run(bob.keys().listLeases())).toEqual([])
  expect(await run(admin.keys().listLeases())).toMatchObject([{ user: 'alice' }])
  expect(await run(admin.keys().revokeLease(lease.id))).toBe(true)
})

it('stops a user at its share of memory.state.max.bytes, and leaves room for others', async () => {
  const { alice, bob, run } = await start({ 'memory.state.max.bytes': '1000000' })
  const value = new Uint8Array(50_000)
  let count = 0
  const fill = async () => {
    for (; ; count++) await alice.keys().put(`a/${count}`, value)
  }
  await expect(run(fill())).rejects.toMatchObject({
    code: 'STORE_FULL',
    message: expect.stringContaining('share'),
  })
  expect(count).toBe(9)
  await run(bob.keys().put('b/1', value))
  for (const key of ['a/0', 'a/1']) await run(alice.keys().delete(key))
  expect(await run(alice.keys().put('a/0', value))).toBe(13)
})
