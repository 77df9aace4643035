// Broker processes on free loopback ports and a temporary directory, for job-queue.mjs to kill.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const COMMAND = fileURLToPath(new URL('dist/cli/main.js', import.meta.resolve('millrace/package.json')))

export async function startBrokers(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const bootstrap = servers.map((server) => `127.0.0.1:${server.address().port}`)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  const directory = mkdtempSync(join(tmpdir(), 'millrace-example-'))
  const children = new Map()
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  process.once('exit', () => {
    for (const child of children.values()) child.kill('SIGKILL')
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  })

  async function start(id) {
    const settings = [
      `node.id=${id}`,
      `listeners=any://${bootstrap[id - 1]}`,
      `log.dir=${join(directory, String(id))}`,
      'cluster.id=example-cluster-000001',
      `controller.quorum.voters=${bootstrap.map((address, index) => `${index + 1}@${address}`)}`,
      `default.replication.factor=${count}`,
      'min.insync.replicas=2',
      'offsets.topic.num.partitions=3',
      'log.retention.check.interval.ms=500',
    ]
    const child = spawn(process.execPath, [COMMAND, 'start', ...settings.flatMap((each) => ['-s', each])])
    let log = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => (log = (log + text).slice(-2000)))
    children.set(id, child)
    for (
      const deadline = Date.now() + 90_000;
      Date.now() < deadline && child.exitCode === null;
      await sleep(100)
    ) {
      const response = await fetch(`http://${bootstrap[id - 1]}/readyz`).catch(() => null)
      if (response?.ok) return
    }
    throw new Error(`Cannot start broker ${id}: ${log}`)
  }

  async function kill(id) {
    if (children.get(id).kill('SIGKILL')) await once(children.get(id), 'exit')
  }

  await Promise.all(bootstrap.map((_, index) => start(index + 1)))
  return { bootstrap, start, kill, stop: () => Promise.all([...children.keys()].map(kill)) }
}
