/** Entries of a data directory that belong to the user or to another topic. */
import { expect, it } from 'vitest'
import { HOME, LogFixture } from '../fixture.ts'
import { faultsIn, makeBatch } from '../support.ts'

const OTHER_ID = 'b3RoZXItdG9waWMtaWQtMQ'

it.each([
  'notes.tmp',
  'build.tmp/a.txt',
  'photos-2024/cat.jpg',
  'drafts-1/letter.tmp',
  'report-2024',
  'scans-01/a.png',
  'node-2/meta.properties',
  `mail.${'a'.repeat(32)}-delete/inbox`,
  'orders-0/notes.tmp',
  'orders-0/vim.swap',
  'orders-0/list.deleted',
])('%s is neither touched nor taken for a log', async (name) => {
  const f = new LogFixture()
  if (name.startsWith('orders-0')) await f.run((await f.open()).manager.close())
  await f.writeFile(`${HOME}/${name}`, 'mine')
  await f.open()
  await f.restart('power cut')
  expect([...f.manager.quarantined.keys()]).toEqual([])
  expect(f.node.disk.contents(`${HOME}/${name}`)).toHaveLength(4)
  await f.run(f.manager.close())
  expect(await f.run(faultsIn(f.node.env, HOME))).toEqual([])
})

it('an empty directory stays, and a partition may use it', async () => {
  const f = new LogFixture()
  f.node.disk.prepareDirectory(`${HOME}/photos-2024`)
  await f.open()
  expect(f.node.disk.find(`${HOME}/photos-2024`)).not.toBeNull()
  expect((await f.create('photos', 2024)).logEndOffset).toBe(0)
})

it.each(['backup-1/cat.jpg', 'backup-1'])('a topic neither adopts nor deletes %s', async (name) => {
  const f = await new LogFixture().open()
  await f.writeFile(`${HOME}/${name}`, 'mine')
  await expect(f.create('backup', 1)).rejects.toThrow('is not a log directory')
  await f.run(f.manager.remove('backup', 1))
  expect(f.node.disk.contents(`${HOME}/${name}`)).toHaveLength(4)
  expect(f.manager.failure).toBeNull()
})

it.each([true, false])('Orders leaves orders intact (case-insensitive: %s)', async (isCaseInsensitive) => {
  const f = new LogFixture()
  f.node.disk.isCaseInsensitive = isCaseInsensitive
  await f.open()
  await f.append(makeBatch())
  expect(f.manager.isCaseInsensitive).toBe(isCaseInsensitive)
  const created = f.create('Orders', 0, OTHER_ID)
  if (isCaseInsensitive) await expect(created).rejects.toThrow('ignores case')
  else expect((await created).logEndOffset).toBe(0)
  await f.run(f.manager.setAside('Orders', 0))
  await f.run(f.manager.remove('Orders', 0))
  await f.restart()
  expect(f.log.logEndOffset).toBe(1)
})
