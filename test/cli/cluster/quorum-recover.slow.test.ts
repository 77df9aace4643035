/** The manual's steps after two of three voters have lost their disks, with broker processes. */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { ClusterProcesses, until } from '../../support/cluster-processes.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

/** Without the indexes and producer snapshots, which opening the log derives from its records. */
function readMetadataFiles(dataDirectory: string) {
  const directory = join(dataDirectory, '__cluster_metadata-0')
  return readdirSync(directory)
    .filter((name) => !name.endsWith('index') && !name.endsWith('.snapshot'))
    .map((name) => [name, readFileSync(join(directory, name), 'hex')])
}

it('M13: `cluster quorum recover` and `topic elect --all-topics` bring a cluster back from one disk', async () => {
  const cluster = await ClusterProcesses.forTest({ directory: temporaryDirectory('quorum-recover') })
  const [survivor, ...lost] = cluster.nodeIds.map((id) => cluster.broker(id))
  const millrace = (...words: string[]) =>
    runCommand([...words, '-b', cluster.bootstrap.join(','), '--connect-timeout', '20s'])
  const recover = (...words: string[]) =>
    runCommand(['cluster', 'quorum', 'recover', '--data-dir', survivor.directory, ...words])
  const health = async () => JSON.parse((await millrace('cluster', 'health', '-o', 'json')).out)
  async function withClient<T>(work: (client: Client) => Promise<T>): Promise<T> {
    const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
    return work(client).finally(() => client.close())
  }
  const write = (topic: string, value: string) =>
    withClient((client) => client.producer().send({ topic, value }))
  const read = (topic: string) =>
    withClient(async (client) => {
      const values = []
      for await (const { value } of client.consumer({
        topics: [topic],
        from: 'beginning',
        untilEnd: true,
        value: text,
      }))
        values.push(value)
      return values
    })

  // The survivor leads one topic, so it has that record whatever the ISR is. It has no replica of the other.
  await withClient((client) =>
    client.admin().createTopics([
      { name: 'kept', assignments: [[1, 2, 3]] },
      { name: 'elsewhere', assignments: [[2, 3]] },
    ]),
  )
  for (const topic of ['kept', 'elsewhere']) await write(topic, 'before')
  await until('the cluster is healthy', async () => (await health()).status === 'healthy')
  expect(await recover('--yes')).toMatchObject({ code: 1, err: expect.stringContaining('Cannot lock') })
  for (const broker of [survivor, ...lost]) broker.pause()
  await cluster.kill()
  for (const { directory } of lost) rmSync(directory, { recursive: true })

  const files = readMetadataFiles(survivor.directory)
  const dryRun = await recover('-o', 'table')
  expect(dryRun.code).toBe(0)
  expect(dryRun.out).toContain('Node 1 becomes the only voter; former voters: 2, 3.')
  expect(dryRun.out).toContain('elsewhere-0: no replica here')
  expect(readMetadataFiles(survivor.directory)).toEqual(files)
  expect(JSON.parse((await recover('--yes', '-o', 'json')).out)).toMatchObject({
    isRecovered: true,
    isMetadataDamaged: false,
    partitionsAtRisk: [{ topic: 'elsewhere', hasReplica: false }],
  })

  await survivor.restart()
  await Promise.all(lost.map((broker) => broker.restart()))
  expect(await read('kept')).toEqual(['before'])
  await until('all brokers are live', async () => (await health()).liveBrokerCount === 3)
  expect((await health()).findings).toContainEqual(
    expect.objectContaining({
      name: 'no-leader',
      partitions: ['elsewhere-0'],
      advice: expect.stringContaining('--unclean'),
    }),
  )
  const elect = (...words: string[]) =>
    millrace('topic', 'elect', '--all-topics', '--unclean', '-o', 'json', ...words)
  expect(await elect()).toMatchObject({
    code: 2,
    err: expect.stringContaining('Add --yes'),
  })
  expect(JSON.parse((await elect('--yes')).out)).toMatchObject([{ topic: 'elsewhere', isElected: true }])
  for (const id of ['2', '3'])
    expect(await millrace('cluster', 'quorum', 'add', id)).toMatchObject({ code: 0 })
  await until('the cluster is healthy again', async () => (await health()).status === 'healthy')

  // The replacements now have the records and the votes.
  await survivor.kill()
  for (const topic of ['kept', 'elsewhere']) await write(topic, 'after')
  expect([await read('kept'), await read('elsewhere')]).toEqual([['before', 'after'], ['after']])
}, 180_000)
