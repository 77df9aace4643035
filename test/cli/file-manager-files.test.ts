/** The files that Finder and Explorer leave in folders change nothing. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import { localFiles } from '../../cli/server/local-files.ts'
import { nodeEnv } from '../../src/env/node/index.ts'
import { NodeFileSystem } from '../../src/env/node/node-file-system.ts'
import { classifyEntry } from '../../src/log/fs/directory-entries.ts'
import { hasNeverJoined } from '../../src/raft/metadata-log.ts'
import { startBroker } from '../../src/testing.ts'
import { listNames, utf8 } from '../support/object-stores.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const APPLE_DOUBLE = Buffer.from('0005160700020000'.padEnd(326, '0'), 'hex')
const SEGMENT = '00000000000000000000.log'

/** As after a visit of both programs and a copy to a foreign disk. */
function litter(directory: string): string {
  const entries = readdirSync(directory, { withFileTypes: true })
  for (const entry of entries) if (entry.isDirectory()) litter(join(directory, entry.name))
  for (const name of ['.DS_Store', 'Thumbs.db', 'desktop.ini', ...entries.map((entry) => `._${entry.name}`)])
    writeFileSync(join(directory, name), APPLE_DOUBLE)
  return directory
}

it('the commands and the broker read a data directory and a backup as before', async () => {
  const directory = temporaryDirectory('littered')
  const first = await startBroker({ directory })
  await runCommand(['topic', 'create', 'orders', '-b', first.bootstrap])
  await runCommand(['produce', 'orders', '-b', first.bootstrap], 'pens\n')
  await first.close()
  const partition = join(directory, 'orders-0')
  const dumped = await runCommand(['dump', partition])
  litter(directory)

  expect(await runCommand(['dump', partition])).toEqual({ ...dumped, code: 0 })
  expect(await runCommand(['verify', directory])).toMatchObject({ code: 0 })

  await using broker = await startBroker({ directory })
  const run = (...words: string[]) => runCommand([...words, '-b', broker.bootstrap])
  expect(await run('consume', 'orders', '-e')).toMatchObject({ code: 0, out: 'pens\n' })
  const salvaged = await run('salvage', partition, '--topic', 'lost')
  expect(salvaged.code).toBe(0)
  expect(salvaged.out + salvaged.err).not.toContain('._')

  const backup = litter(temporaryDirectory('backup'))
  mkdirSync(join(backup, '.Trashes'))
  expect(await run('backup', backup)).toMatchObject({ code: 0 })
  expect(await run('restore', litter(backup), '--verify-only')).toMatchObject({ code: 0 })
})

it('an empty directory stays empty', async () => {
  const directory = litter(temporaryDirectory('empty'))
  expect(await classifyEntry(nodeEnv().files, directory)).toBe('empty')
  expect(localFiles.list(directory)).toEqual([])
})

it('a node with an empty metadata log has not joined a cluster', async () => {
  const directory = temporaryDirectory('unused')
  mkdirSync(join(directory, '__cluster_metadata-0'))
  writeFileSync(join(directory, '__cluster_metadata-0', SEGMENT), '')
  expect(await hasNeverJoined(nodeEnv().files, litter(directory))).toBe(true)
})

it('a directory that serves as a bucket lists only its objects', async () => {
  const root = temporaryDirectory('store')
  const store = nodeEnv().openObjectStore({ url: pathToFileURL(root).href })
  for (const key of ['a', '._orders/b']) await store.put(key, utf8('x'))
  litter(root)
  expect(await listNames(store)).toEqual(['._orders/', 'a'])
})

it('a start removes deleted logs without waiting, and takes no file of Finder for one', async () => {
  const directory = temporaryDirectory('deleted')
  await (await startBroker({ directory })).close()
  const suffix = `-0.${'0'.repeat(32)}-delete`
  mkdirSync(join(directory, `._topic${suffix}`))
  writeFileSync(join(directory, `._gone${suffix}`), APPLE_DOUBLE)
  const [list, remove] = ['list', 'remove'].map((method) => vi.spyOn(NodeFileSystem.prototype, method))
  onTestFinished(() => vi.restoreAllMocks())
  await (await startBroker({ directory })).close()
  const callsOf = ({ mock }) => mock.calls.filter(([path]) => path.endsWith(suffix))
  expect(callsOf(list)).toEqual([[expect.stringContaining('._topic')]])
  expect(callsOf(remove)).toEqual([[expect.stringContaining('._topic'), 0]])
})
