/** What a broker finds when it starts: another in its directory, strange directories, damaged logs (docs/development/faults.md ST-2, ST-5, ST-13, ST-14). */
import { describe, expect, it } from 'vitest'
import { answerHttp } from '../../src/broker/http/http-endpoint.ts'
import { fetchRequest, makeBatch, produceRequest, valuesOf } from './support/batches.ts'
import { HOME, nameOf, SimBroker, startOn } from './support/sim-broker.ts'

async function produce(host: SimBroker, topic: string, partition = 0, value = 'value'): Promise<string> {
  const request = produceRequest({ name: topic, partition }, makeBatch({ values: [value] }))
  const { responses } = await host.call('Produce', 9, request)
  return nameOf(responses[0]!.partitionResponses[0]!.errorCode)
}

async function read(host: SimBroker, topic: string, partition = 0) {
  const { responses } = await host.call('Fetch', 12, fetchRequest({ name: topic }, { partition }))
  const answer = responses[0]!.partitions[0]!
  return { error: nameOf(answer.errorCode), values: valuesOf(answer.records).map(({ value }) => value) }
}

/** Why a start fails. */
async function refusal(host: SimBroker, settings: Record<string, string> = {}): Promise<string> {
  const start = startOn(host.node.env, settings).then(
    () => 'it started',
    (error: unknown) => (error as Error).message,
  )
  return host.run(start)
}

async function readText(host: SimBroker, path: string): Promise<string> {
  const file = await host.run(host.node.env.files.open(path, 'read'))
  const content = await host.run(file.read(0, 4096))
  await host.run(file.close())
  return new TextDecoder().decode(content)
}

const list = (host: SimBroker) => host.run(host.node.env.files.list(HOME))
const readyz = (host: SimBroker) =>
  answerHttp(
    { method: 'GET', path: '/readyz', headers: new Map() },
    { access: () => 'allowed', unreadiness: () => host.broker.unreadiness(), metrics: () => '' },
  )

describe('A broker that starts again', () => {
  it.each(['close', 'crash', 'power cut'] as const)(
    'after a %s has everything, and leads in new epochs',
    async (ending) => {
      const host = await SimBroker.start({ seed: `again ${ending}` })
      const { clusterId } = host.broker
      const topicId = await host.createTopic('t', 2, { 'retention.ms': '123456789' })
      await produce(host, 't', 1, 'kept')
      const epochs = async () => {
        const { topics } = await host.call('Metadata', 12, { topics: [{ name: 't' }] })
        expect(topics[0]!.topicId).toBe(topicId)
        return topics[0]!.partitions.map(({ leaderEpoch }) => leaderEpoch)
      }
      const before = await epochs()
      await host.restart(ending)
      expect(host.broker.clusterId).toBe(clusterId)
      expect((await epochs()).every((epoch, index) => epoch > before[index]!)).toBe(true)
      expect((await read(host, 't', 1)).values).toEqual(['kept'])
      expect(await produce(host, 't', 0)).toBe('NONE')
    },
  )

  it('ST-13: takes the mark of a clean stop away before it writes anything', async () => {
    const host = await SimBroker.start({ seed: 'mark' })
    await host.createTopic('t')
    await host.run(host.broker.close())
    const marks = (await list(host)).filter((name) => name.includes('clean'))
    expect(marks).toHaveLength(1)
    host.node.crash()
    host.node.restart()
    await host.start()
    expect(await list(host)).not.toContain(marks[0])
  })

  it('finds topics that clients brought into being by asking for them', async () => {
    const host = await SimBroker.start({ seed: 'auto' })
    await host.call('Metadata', 4, { topics: [{ name: 'wished' }] })
    await produce(host, 'wished', 0, 'x')
    await host.restart('power cut')
    expect((await read(host, 'wished')).values).toEqual(['x'])
  })

  it('a topic in memory is there and empty', async () => {
    const host = await SimBroker.start({ seed: 'memory' })
    await host.createTopic('m', 1, { durability: 'memory' })
    await produce(host, 'm', 0, 'gone')
    expect((await read(host, 'm')).values).toEqual(['gone'])
    await host.restart('close')
    expect(await read(host, 'm')).toEqual({ error: 'NONE', values: [] })
    expect(await produce(host, 'm')).toBe('NONE')
    expect((await list(host)).filter((name) => name.startsWith('m-'))).toEqual([])
  })
})

describe('A data directory', () => {
  it('ST-14: is used by one broker at a time', async () => {
    const host = await SimBroker.start({ seed: 'two' })
    expect(await refusal(host, { listeners: 'any://broker:9999' })).toMatch(/lock|in use/i)
    await host.createTopic('t')
    expect(await produce(host, 't')).toBe('NONE')
  })

  it('ST-14: belongs to one node and one cluster, and says to which', async () => {
    const host = await SimBroker.start({ seed: 'identity' })
    const { clusterId } = host.broker
    await host.run(host.broker.close())
    const otherNode = await refusal(host, { 'node.id': '7' })
    expect(otherNode).toContain(HOME)
    expect(otherNode).toMatch(/\b1\b.*\b7\b|\b7\b.*\b1\b/)
    const other = 'QUJDREVGR0hJSktMTU5PUA'
    const otherCluster = await refusal(host, { 'cluster.id': other })
    expect(otherCluster).toContain(clusterId)
    expect(otherCluster).toContain(other)
    await host.start()
  })

  it('a listener that cannot be opened leaves the directory free', async () => {
    const host = await SimBroker.start({ seed: 'listener' })
    await host.run(host.broker.close())
    expect(await refusal(host, { listeners: 'a=any://broker:9092,b=any://broker:9092' })).toContain('9092')
    await host.start()
  })

  it('a start that fails takes nothing back of what the last stop wrote down', async () => {
    const host = await SimBroker.start({ seed: 'marks' })
    await host.createTopic('t')
    for (const value of ['a', 'b', 'c']) await produce(host, 't', 0, value)
    await host.run(host.broker.close())
    const marks = async () => ({
      highWatermarks: await readText(host, `${HOME}/replication-offset-checkpoint`),
      recoveryPoints: await readText(host, `${HOME}/recovery-point-offset-checkpoint`),
      cleanStop: await readText(host, `${HOME}/.kafka_cleanshutdown`),
    })
    const before = await marks()
    expect(before.highWatermarks).toContain('t 0 3')
    expect(before.cleanStop).toMatch(/"brokerEpoch":\d+/)

    await refusal(host, { listeners: 'a=any://broker:9092,b=any://broker:9092' })

    expect(await marks()).toEqual(before)
  })

  it('ST-5: a log that belongs to no topic is set aside, not removed and not served', async () => {
    const host = await SimBroker.start({ seed: 'stray' })
    await host.createTopic('t')
    await produce(host, 't', 0, 'precious')
    await host.run(host.broker.close())
    const { files } = host.node.env
    await host.run(files.rename(`${HOME}/t-0`, `${HOME}/unknown-0`))
    await host.start()
    const names = await list(host)
    expect(names.filter((name) => name.startsWith('unknown-0.') && name.endsWith('-stray'))).toHaveLength(1)
    expect(await read(host, 't')).toEqual({ error: 'NONE', values: [] })
    const { topics } = await host.call('Metadata', 4, { topics: null })
    expect(topics.map(({ name }) => name)).toEqual(['t'])
  })
})

describe('ST-2 D3: a damaged log', () => {
  async function damaged(): Promise<SimBroker> {
    const host = await SimBroker.start({ seed: 'damage' })
    await host.createTopic('t', 2)
    for (const partition of [0, 1])
      for (const value of ['a', 'b', 'c']) await produce(host, 't', partition, value)
    await host.run(host.broker.close())
    host.node.crash()
    // Below the recovery point: this was flushed, and no crash explains it.
    host.node.disk.flipBit(`${HOME}/t-0/00000000000000000000.log`, 5, 3)
    const { files } = host.node.restart()
    const [mark] = (await list(host)).filter((name) => name.includes('clean'))
    await host.run(files.remove(`${HOME}/${mark!}`))
    host.node.disk.flipBit(`${HOME}/t-0/00000000000000000000.log`, 8, 7)
    await host.start()
    return host
  }

  it('takes its partition offline, which /readyz explains, and no other', async () => {
    const host = await damaged()
    const unready = readyz(host)
    if (unready.status === 200) {
      // Damage below the recovery point may show only when it is read: never as records that were not written.
      expect((await read(host, 't', 0)).error).toBe('KAFKA_STORAGE_ERROR')
    } else {
      expect(unready.status).toBe(503)
      expect(unready.body).toMatch(/^Partition t-0 is offline: .*t-0/)
      expect(await produce(host, 't', 0)).toBe('KAFKA_STORAGE_ERROR')
      expect((await read(host, 't', 0)).error).toBe('KAFKA_STORAGE_ERROR')
    }
    expect((await read(host, 't', 1)).values).toEqual(['a', 'b', 'c'])
    expect(await produce(host, 't', 1)).toBe('NONE')
  })

  it('without its identity is quarantined; deleting its topic frees the name and keeps the files', async () => {
    const host = await SimBroker.start({ seed: 'quarantine' })
    await host.createTopic('t', 2)
    await produce(host, 't', 0, 'a')
    await host.run(host.broker.close())
    await host.run(host.node.env.files.remove(`${HOME}/t-0/partition.metadata`))
    await host.start()
    expect(readyz(host)).toMatchObject({
      status: 503,
      body: expect.stringMatching(/^Partition t-0 is offline: .*\w/) as string,
    })
    expect(await produce(host, 't', 0)).toBe('KAFKA_STORAGE_ERROR')
    expect(await produce(host, 't', 1)).toBe('NONE')
    await host.call('DeleteTopics', 1, { topicNames: ['t'], timeoutMs: 1000 })
    expect((await list(host)).filter((name) => name.startsWith('t-0.'))).toHaveLength(1)
    await host.createTopic('t', 1)
    expect(await produce(host, 't', 0)).toBe('NONE')
    expect(readyz(host)).toMatchObject({ status: 200, body: 'ready\n' })
  })

  it('that no topic claims is set aside', async () => {
    const host = await SimBroker.start({ seed: 'unclaimed' })
    await host.createTopic('t')
    await produce(host, 't')
    await host.run(host.broker.close())
    const { files } = host.node.env
    await host.run(files.rename(`${HOME}/t-0`, `${HOME}/u-0`))
    await host.run(files.remove(`${HOME}/u-0/partition.metadata`))
    await host.start()
    expect((await list(host)).filter((name) => /^u-0\..*-stray$/.test(name))).toHaveLength(1)
  })
})
