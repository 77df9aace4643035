/**
 * A cluster behind an ingress with TLS, as docs/operations/operations.md describes it: one `wss://` URL, which is all that clients know. The
 * ingress is a real one in little: it ends TLS and spreads connections. The certificate is signed by nobody, so the command
 * runs in processes of its own, which are told to trust it.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createServer, type Server } from 'node:tls'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Cluster } from '../../src/testing.ts'
import { run } from '../support/child-process.ts'
import { LoadBalancer } from '../support/load-balancer.ts'
import { openssl, skipUnless } from '../support/programs.ts'

const COMMAND = join(import.meta.dirname, '../../dist/cli/main.js')
const LINES = ['one', 'two', 'three', 'four', 'five', 'six']

skipUnless(openssl())('A cluster behind one wss:// URL', () => {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-tls-'))
  const [key, certificate] = [join(directory, 'key.pem'), join(directory, 'certificate.pem')]
  let balancer: LoadBalancer
  let ingress: Server
  let cluster: Cluster
  let address = ''

  beforeAll(async () => {
    const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=DNS:localhost']
    const made = spawnSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', key, '-out', certificate, ...subject]) // prettier-ignore
    expect(made.status, String(made.stderr)).toBe(0)
    balancer = await LoadBalancer.open()
    const behind = { host: '127.0.0.1', port: Number(balancer.address.split(':')[1]) }
    ingress = createServer({ key: readFileSync(key), cert: readFileSync(certificate) }, (near) => {
      const far = connect(behind)
      near.pipe(far).pipe(near)
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const)
        // prettier-ignore
        one.on('error', () => undefined).on('close', () => other.destroy())
    })
    await new Promise<void>((resolve) => ingress.listen(0, '127.0.0.1', resolve))
    address = `localhost:${(ingress.address() as AddressInfo).port}`
    cluster = await Cluster.start({ settings: { 'websocket.advertised.address': address } })
    balancer.targets = cluster.nodes.map(({ bootstrap }) => Number(bootstrap.split(':')[1]))
  })

  afterAll(async () => {
    await cluster.close()
    await balancer.close()
    ingress.close()
    rmSync(directory, { recursive: true })
  })

  const millrace = (args: readonly string[], input = '', trusted = certificate) =>
    run(process.execPath, [COMMAND, ...args, '-b', `wss://${address}`], {
      env: { NODE_EXTRA_CA_CERTS: trusted },
      input,
    })

  it('creates a topic, writes to it and reads it back', async () => {
    const created = await millrace(['topic', 'create', 'lines', '--partitions', '6'])
    const produced = await millrace(['produce', 'lines'], LINES.map((line) => `${line}\n`).join(''))
    const tailed = await millrace(['tail', 'lines', '--from', 'beginning', '--exit-at-end', '--format', '%v'])

    expect([created.code, produced.code, tailed.code], created.err + produced.err + tailed.err).toEqual([0, 0, 0]) // prettier-ignore
    expect(String(tailed.out).trim().split('\n').sort()).toEqual([...LINES].sort())
  })

  it('says what is wrong with a certificate that nobody vouches for', async () => {
    const { code, err } = await millrace(['topic', 'list'], '', '')

    expect(code).toBe(3)
    expect(err).toMatch(/self-signed certificate/)
  })
})
