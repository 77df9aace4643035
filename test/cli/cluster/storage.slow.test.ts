/** `millrace cluster storage` on real brokers. */
import { expect, it } from 'vitest'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { inSync } from '../../support/every-broker.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

it('names a broker that it cannot reach, and shows the replicas of the others', async () => {
  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('storage'),
    links: true,
    settings: { 'broker.session.timeout.ms': '9000', 'controller.quorum.fetch.timeout.ms': '5000' },
  })
  const millrace = (...args) => runCommand([...args, '-b', cluster.bootstrap[0], '--connect-timeout', '5s'])
  expect(await millrace('topic', 'create', 't', '--partitions', '1')).toMatchObject({ code: 0 })
  await inSync(cluster.bootstrap, 't')
  cluster.isolate(3, { peers: false, clients: true })

  const { code, out, err } = await millrace('cluster', 'storage', 't', '-o', 'json')
  expect(code, err).toBe(0)
  expect(err).toContain('Cannot reach broker 3')
  expect(JSON.parse(out).partitions).toMatchObject([{ topic: 't', partition: 0 }])
})
