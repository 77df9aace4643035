/** The chart's two scripts as it renders them: the check before an upgrade against real brokers, and the init container `locate`. */
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { delimiter, join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import { Client } from '../../../src/index.ts'
import { FLOOR_LEVEL } from '../../../src/metadata/features.ts'
import { BrokerProcess, MAIN } from '../../support/broker-process.ts'
import { run } from '../../support/child-process.ts'
import { reservePortRange } from '../../support/free-ports.ts'
import { buildPreviousRelease } from '../../support/previous-release.ts'
import { skipUnless } from '../../support/programs.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { expand, POD_DOMAIN, render, renderPod, SECOND_PORT, TWO_PROCESSES } from './chart.ts'
import { PATIENTLY, tool } from './support.ts'

const OVERRIDE = '--set upgradeCheck.force=true'

/** Runs a script's container, with changes to its plan. */
async function runScript(container, given: Record<string, string>, plan: object) {
  const { words, variables } = expand(container, given)
  const PLAN = JSON.stringify({ ...JSON.parse(variables['PLAN']), ...plan })
  const env = { ...variables, PLAN, NODE_OPTIONS: given['NODE_OPTIONS'] ?? '' }
  const { code, out, err } = await run(process.execPath, words.slice(1), { env })
  return { code, text: out.toString() + err }
}

skipUnless(tool('helm', 'version'))('the scripts of the Helm chart', () => {
  describe('the check before an upgrade', () => {
    const directory = temporaryDirectory('check')
    const FOUR = { replicas: 4, processes: 1 }
    let port: number
    let brokers: BrokerProcess[]

    /** @param running - What Helm finds in the cluster; null without access to it. */
    async function check(values: object, running: object | null = FOUR, plan = {}, podCount = 4) {
      const upgradeCheck = { waitSeconds: 0, ...values['upgradeCheck'] }
      const find = await render({ port, replicas: 4, ...values, upgradeCheck })
      const given = {
        PATH: `${directory}${delimiter}${process.env['PATH']}`,
        NODE_OPTIONS: `--require ${JSON.stringify(join(directory, 'dns.cjs'))}`,
        POD_COUNT: String(podCount),
      }
      const [container] = find('Job', 'log-millrace-check').spec.template.spec.containers
      return runScript(container, given, { running, tlsDirectory: directory, ...plan })
    }

    beforeAll(async () => {
      writeFileSync(join(directory, 'millrace'), `#!/bin/sh\nexec "${process.execPath}" "${MAIN}" "$@"\n`, {
        mode: 0o755,
      })
      // Pod N is at 127.0.0.1N. No query leaves the machine.
      const resolver = `
        const dns = require('node:dns'), { lookup } = dns
        dns.lookup = (name, ...rest) => {
          const index = /^log-millrace-(\\d)\\./.exec(name)?.[1]
          if (Number(index) < Number(process.env.POD_COUNT)) lookup('127.0.0.1' + index, ...rest)
          else process.nextTick(rest.at(-1), Object.assign(new Error(name), { code: 'ENOTFOUND' }))
        }`
      writeFileSync(join(directory, 'dns.cjs'), resolver)
      port = await reservePortRange(1)
      const voters = [0, 1, 2].map((id) => `${id}@127.0.0.1${id}:${port}`).join()
      brokers = await Promise.all(
        [0, 1, 2, 3].map((id) =>
          BrokerProcess.start({
            ...{ directory: join(directory, `data${id}`), host: `127.0.0.1${id}`, port },
            settings: {
              'node.id': String(id),
              'cluster.id': 'fvPibgB87sRG_-gyOD6VAQ',
              'cluster.secret': 'the secret of one test',
              'controller.quorum.voters': voters,
            },
          }),
        ),
      )
      await using client = new Client({ bootstrap: `127.0.0.10:${port}` })
      const create = () =>
        client.admin().createTopics([{ name: 'orders', partitions: 4, replicationFactor: 4 }])
      await vi.waitFor(create, PATIENTLY)
      return () => Promise.all(brokers.map((broker) => broker.kill()))
    }, 120_000)

    it.each([FOUR, null])('passes a healthy cluster, given %j', async (running) => {
      const result = await check({ upgradeCheck: { waitSeconds: 60 } }, running)
      expect(result).toEqual({ code: 0, text: 'The upgrade may proceed\n' })
    })

    it.each([
      [{ settings: { 'log.retention.huors': 1 } }, 'log.retention.huors'],
      [{ settings: { 'num.partitions': 'many' }, upgradeCheck: { force: true } }, 'num.partitions'],
      [{ extraEnv: [{ name: 'MILLRACE_NUM_PARTITION', value: '3' }] }, 'MILLRACE_NUM_PARTITION'],
      [
        {
          auth: { enabled: true },
          listeners: { default: { tls: false } },
          settings: { 'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER' },
        },
        'OAUTHBEARER requires',
      ],
      [{ apply: { users: [{ name: 'a', passwordSecret: { name: 'a' } }], quotas: [{ usr: 'a' }] } }, 'usr'],
      [{ existingSecret: 'mistyped' }, 'Secret mistyped is missing'],
      [{ tls: { secretName: 'mistyped' } }, 'with Secret mistyped: it is missing'],
      [{ tls: { certManager: { issuerRef: { name: 'ca' } } } }, 'Add that listener in one upgrade'],
    ])('stops %j', async (values, message) => {
      expect(await check(values)).toEqual({ code: 1, text: expect.stringContaining(message) })
    })

    it.each([FOUR, null])('stops the removal of a broker with partitions, given %j', async (running) => {
      const { code, text } = await check({ replicas: 3 }, running)
      expect(code).toBe(1)
      expect(text).toContain('Cannot remove broker 3: it holds 4 partitions')
      expect(text).toContain(
        'kubectl -n data exec log-millrace-0 -- millrace broker decommission 3 --drain-only',
      )
      expect(text).toContain(OVERRIDE)
    })

    it('stops the removal of a voter, and lets the whole cluster stop', async () => {
      expect((await check({ replicas: 2, voters: 1 })).text).toContain(
        'Cannot remove broker 2: it is a voter',
      )
      expect((await check({ replicas: 0 })).code).toBe(0)
    })

    it('passes the first sync of a release, which has no pods', async () => {
      expect((await check({ existingSecret: 'later' }, null, {}, 0)).code).toBe(0)
    })

    it('passes the removal of a broker without partitions, even a stopped one', async () => {
      await using client = new Client({ bootstrap: `127.0.0.10:${port}` })
      await client.admin().deleteTopics(['orders'])
      await brokers[3].kill()
      await expect.poll(async () => (await check({ replicas: 3 })).text, PATIENTLY).toContain('may proceed')
    })

    it.each([1, 8, 9])(
      'lets pods at feature level %i be replaced one at a time only from the floor on',
      async (level) => {
        const main = await buildPreviousRelease(level)
        const oldPort = await reservePortRange(1)
        for (const id of [0, 1])
          await BrokerProcess.forTest({
            main,
            directory: temporaryDirectory('old-pod'),
            host: `127.0.0.1${id}`,
            port: oldPort,
          })
        const values = { port: oldPort, replicas: 2, voters: 1, upgradeCheck: { waitSeconds: 30 } }
        const two = { replicas: 2, processes: 1 }
        expect(await check(values, two)).toEqual(
          level < FLOOR_LEVEL
            ? {
                code: 1,
                text: expect.stringMatching(
                  new RegExp(`level ${level}, .* needs ${FLOOR_LEVEL}.*cluster upgrade.*replicas=0`, 's'),
                ),
              }
            : { code: 0, text: 'The upgrade may proceed\n' },
        )
        expect((await check({ ...values, replicas: 0 }, two)).code).toBe(0)
        expect((await check({ ...values, replicas: 1 }, { ...two, replicas: 1 })).code).toBe(0)
      },
      600_000,
    )

    it('stops a restart while a pod is down, but neither a forced one nor a change that restarts nothing', async () => {
      await brokers[0].kill()
      const three = { replicas: 3, processes: 1 }
      for (const running of [three, null]) {
        const { code, text } = await check({ replicas: 3 }, running, {}, 3)
        expect(code).toBe(1)
        expect(text).toMatch(/log-millrace-0 is not in sync \(connect ECONNREFUSED/)
        expect(text).toContain(OVERRIDE)
      }
      expect((await check({ replicas: 3, upgradeCheck: { force: true } }, three)).code).toBe(0)
      expect((await check({}, three, { restarts: false })).code).toBe(0)
    })
  })

  describe('locate', () => {
    const NODE = {
      metadata: { labels: { zone: 'zone-b' } },
      status: { addresses: [{ type: 'ExternalIP', address: '2001:db8::1' }] },
    }
    const SERVICE = {
      spec: { ports: [{ nodePort: 31_234 }] },
      status: { loadBalancer: { ingress: [{ hostname: 'lb.example.com' }] } },
    }

    /** Runs it as pod 2, against a stand-in for the API server. */
    async function locate(values: object) {
      const directory = temporaryDirectory('locate')
      const authority = await createAuthority()
      const objects = {
        '/api/v1/nodes/n1': NODE,
        '/api/v1/namespaces/data/services/log-millrace-out-2': SERVICE,
      }
      const credentials = await issueCertificate(authority, 'CN=api', { hosts: ['127.0.0.1'] })
      const server = createServer(credentials, ({ url, headers }, response) => {
        const found = headers.authorization === 'Bearer token' ? objects[url] : undefined
        response.writeHead(found ? 200 : 403).end(JSON.stringify(found ?? { message: 'forbidden' }))
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
      onTestFinished(() => void server.close())
      writeFileSync(join(directory, 'ca.crt'), authority.cert)
      writeFileSync(join(directory, 'token'), 'token')
      const given = {
        ...{ POD_NAME: 'log-millrace-2', POD_INDEX: '2', NODE_NAME: 'n1', NODE_IP: '192.0.2.1' },
        ...{
          KUBERNETES_SERVICE_HOST: '127.0.0.1',
          KUBERNETES_SERVICE_PORT: String(server.address()['port']),
        },
      }
      const output = join(directory, 'location')
      const [container] = (await renderPod(values)).initContainers
      const { code, text } = await runScript(container, given, { output, credentials: directory })
      return code === 0 ? readFileSync(output, 'utf8') : text
    }

    it.each([
      [{ type: 'NodePort', nodePort: 30_100 }, TWO_PROCESSES, '192.0.2.1:30105'],
      [{ type: 'NodePort', nodeAddressType: 'ExternalIP' }, {}, '[2001:db8::1]:31234'],
      [{ type: 'LoadBalancer' }, {}, 'lb.example.com:9094'],
      [{ type: 'LoadBalancer', host: 'b{pod}.example.com' }, {}, 'b2.example.com:9094'],
    ])('finds the address for %j', async (external, values, address) => {
      expect(
        await locate({
          ...values,
          listeners: { out: { port: SECOND_PORT, tls: false, auth: false, external } },
        }),
      ).toBe(
        `export MILLRACE_ADVERTISED_LISTENERS='PLAINTEXT://log-millrace-2.${POD_DOMAIN}:9092,OUT://${address}'\n`,
      )
    })

    it('finds the rack, and says what is missing', async () => {
      expect(await locate({ rack: { nodeLabel: 'zone' } })).toBe("export MILLRACE_BROKER_RACK='zone-b'\n")
      expect(await locate({ rack: { nodeLabel: 'row' } })).toContain('node n1 has no label row')
      const listeners = {
        other: { port: SECOND_PORT, tls: false, auth: false, external: { type: 'LoadBalancer' } },
      }
      expect(await locate({ listeners })).toContain('from the Kubernetes API: forbidden')
    })
  })
})
