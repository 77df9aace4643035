/** The limits of `consume`, and the offsets that it commits. */
import { Writable } from 'node:stream'
import { describe, expect, it } from 'vitest'
import { run } from '../../../cli/program.ts'
import { Terminal } from '../../../cli/terminal/terminal.ts'
import { daily, useBroker } from '../embedded.ts'

const broker = useBroker()
const { millrace, createTopic } = broker

async function consume(line) {
  const { code, out, err } = await millrace(`consume ${line}`)
  expect({ code, err }).toEqual({ code: 0, err: '' })
  return out.replaceAll('\n', '')
}

describe('consume', () => {
  it.each([
    ['-e', 'abcde'],
    ['-n 2 -f %o=%s', '0=a1=b'],
    ['--from 1 --until 3', 'bc'],
    ['--from 2020-01-02T00:00Z --until 2020-01-05T00:00Z', 'bcd'],
    ['--until 99', 'abcde'],
    ['--until 0', ''],
    ['--from latest -e', ''],
  ])('%s prints "%s"', async (flags, expected) => {
    expect(await consume(`${await createTopic(daily('abcde'))} ${flags}`)).toBe(expected)
  })

  it('reads several topics, including empty partitions', async () => {
    const topics = `${await createTopic(daily('ab'), 3)} ${await createTopic(daily('cd'))}`
    expect(await consume(`${topics} -e`)).toMatch(/^(abcd|cdab)$/)
    expect((await millrace(`consume ${topics} missing`)).code).toBe(5)
  })
})

describe('consume --group', () => {
  it('resumes exactly after the last printed record', async () => {
    const topic = await createTopic(daily('abcdef'), 2)
    const runs = []
    for (const flags of ['-n 2', '--until 3', '--until 1', '-e -n 1', '-e', '-e'])
      runs.push(await consume(`${topic} -g resuming ${flags}`))
    expect(runs).toEqual(['ab', 'c', '', 'd', 'ef', ''])
  })

  it('remembers where --from latest started', async () => {
    const topic = await createTopic(daily('a'))
    expect(await consume(`${topic} -g late --from latest -e`)).toBe('')
    await millrace(`produce ${topic}`, 'b\n')
    expect(await consume(`${topic} -g late --from latest -e`)).toBe('b')
  })

  it('waits at the end for partitions that another member holds', async () => {
    const topic = await createTopic(daily('ab'))
    const other = broker.client.consumer({ group: 'shared', topics: [topic], from: 'beginning' })
    await other.ready()
    const consuming = consume(`${topic} -g shared -e`)
    const members = async () => (await broker.client.admin().describeGroups(['shared']))[0].members
    await expect.poll(members, { timeout: 60_000 }).toHaveLength(2)
    await other.close()
    expect(await consuming).toBe('ab')
  })

  it('does not commit records that it could not write', async () => {
    const topic = await createTopic(daily('ab'))
    const full = new Writable({ write: (_chunk, _encoding, done) => setImmediate(done, new Error('ENOSPC')) })
    const out = new Terminal(
      full.on('error', () => undefined),
      {},
    )
    await run({ out, err: out, environment: {} }, [
      'consume',
      topic,
      '-g',
      'full',
      '-e',
      '-b',
      broker.bootstrap,
    ])
    expect(full.errored?.message).toBe('ENOSPC')
    expect(await consume(`${topic} -g full -e`)).toBe('ab')
  })
})
