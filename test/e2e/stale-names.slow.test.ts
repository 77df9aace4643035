/** Real brokers, one of whose names leads to an address that it no longer has. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { MAIN } from '../support/broker-process.ts'
import { LineProcess } from '../support/child-process.ts'
import { reservePorts } from '../support/free-ports.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

/** No query leaves the machine. */
const RESOLVER = `
  const dns = require('node:dns'), { lookup } = dns
  dns.lookup = (name, ...rest) => lookup(name === 'node2.invalid' ? '127.0.0.77' : '127.0.0.1', ...rest)`

it('a broker reaches another at the address from which that has connected', async () => {
  const directory = temporaryDirectory('stale-names')
  const resolver = join(directory, 'dns.cjs')
  writeFileSync(resolver, RESOLVER)
  const ports = await reservePorts(2)
  const [first] = ports.map((port, index) => {
    const settings = {
      'node.id': index + 1,
      'log.dir': join(directory, String(index)),
      'cluster.id': 'fvPibgB87sRG_-gyOD6VAQ',
      'cluster.secret': 'the secret of one test',
      'controller.quorum.voters': `1@node1.invalid:${ports[0]}`,
      listeners: `any://127.0.0.1:${port}`,
      'advertised.listeners': `any://node${index + 1}.invalid:${port}`,
    }
    const flags = Object.entries(settings).map(([key, value]) => `--set=${key}=${value}`)
    const args = ['--require', resolver, MAIN, 'start', '--log-format', 'json', ...flags]
    const broker = new LineProcess(process.execPath, args)
    onTestFinished(async () => void (await broker.kill('SIGKILL')))
    return broker
  })

  const moved = await first.errLine((line) => line.includes('"peer.moved"'))

  expect(JSON.parse(moved)).toMatchObject({ nodeId: 2, address: '127.0.0.1' })
})
