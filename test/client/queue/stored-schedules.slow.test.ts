/** Stored schedules on a real broker: rights, health, the command and traces. */
import { context, propagation, trace } from '@opentelemetry/api'
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { silentLogger } from '../../../src/index.ts'
import { enableOpenTelemetry } from '../../../src/opentelemetry.ts'
import { startBroker } from '../../../src/testing.ts'
import { runCommand } from '../../support/run-command.ts'

const WAIT = { timeout: 30_000 }
const PREFIX = '@keys/millrace/schedules/mail/'

it(
  'sends ticks once a worker has the rights, and runs jobs quietly until then',
  { timeout: 60_000 },
  async () => {
    await using broker = await startBroker({ secure: true })
    await using owner = broker.client({ logger: silentLogger })
    await owner.admin().setUser('app', { password: 'a password' })
    const allow = (resourceType, resourceName, operation, patternType = 'LITERAL') =>
      owner
        .admin()
        .createAcls([{ principal: 'User:app', operation, resourceType, resourceName, patternType }])
    await owner.jobs('mail').setSchedule('often', { everyMs: 100 }, 'tick')
    await owner.jobs('mail').add('job')
    await allow('GROUP', 'mail', 'READ')
    for (const operation of ['READ', 'WRITE']) await allow('TOPIC', 'mail', operation)
    await allow('TOPIC', PREFIX, 'READ', 'PREFIXED')
    const [warn, seen] = [vi.fn(), []]
    const sasl = { mechanism: 'SCRAM-SHA-256', username: 'app', password: 'a password' }
    await using client = broker.client({ logger: { ...silentLogger, warn, error: warn }, sasl })
    void client.jobs('mail').run(({ value }) => void seen.push(value))

    await expect.poll(() => seen, WAIT).toEqual(['job'])
    await owner.jobs('mail').untilIdle()
    expect([seen, warn.mock.calls]).toEqual([['job'], []])
    await allow('TOPIC', PREFIX, 'WRITE', 'PREFIXED')
    await expect.poll(() => seen.slice(0, 3), WAIT).toEqual(['job', 'tick', 'tick'])
    expect(await client.jobs('mail').removeSchedule('often')).toBe(true)
  },
)

it(
  'is shown by the command, named by health when overdue, and deleted with its queue',
  { timeout: 60_000 },
  async () => {
    await using broker = await startBroker()
    await using client = broker.client({ logger: silentLogger })
    const millrace = (line) => runCommand(line.split(' '), '', { MILLRACE_BOOTSTRAP: broker.bootstrap })
    const json = async (line) => JSON.parse((await millrace(`${line} -o json`)).out)
    const jobs = client.jobs('mail')
    await jobs.setSchedule('yearly', { cron: '0 0 1 7 *', timeZone: 'Asia/Tokyo' }, { to: 'ada' })
    const [{ nextTickMs }] = await jobs.listSchedules()
    expect(await json('schedule list')).toMatchObject([
      {
        topic: 'mail',
        cron: '0 0 1 7 *',
        timeZone: 'Asia/Tokyo',
        nextTickMs,
        value: '{"to":"ada"}',
        overdue: null,
      },
    ])
    expect((await json('cluster health')).notes.map(({ message }) => message).join()).not.toContain('overdue')

    await jobs.setSchedule('often', { everyMs: 1000 }, null)
    await expect.poll(async () => (await jobs.listSchedules())[0].overdue, WAIT).toBeDefined()
    expect((await json('cluster health')).notes).toContainEqual({
      message: 'Queue mail has overdue schedules: often',
      advice: expect.stringContaining(`READ and WRITE on the topic prefix ${PREFIX}`),
      partitions: [],
    })
    expect((await millrace('schedule remove mail often --yes')).code).toBe(0)
    expect((await millrace('queue delete mail --with-data --yes')).code).toBe(0)
    expect(await json('schedule list')).toEqual([])
  },
)

it.each(['schedule', 'setSchedule'])('begins a trace with each tick of %s', async (method) => {
  new NodeTracerProvider().register()
  const disable = enableOpenTelemetry()
  onTestFinished(() => void [disable(), trace.disable(), context.disable(), propagation.disable()])
  await using broker = await startBroker()
  await using client = broker.client({ logger: silentLogger })
  const [jobs, traces] = [client.jobs('mail'), []]
  const note = () => void traces.push(trace.getActiveSpan().spanContext().traceId)
  await trace.getTracer('test').startActiveSpan('request', () => {
    note()
    void jobs.run(note)
    return jobs[method]('often', { cron: '* * * * * *' }, 1)
  })
  await expect.poll(() => traces.length, WAIT).toBeGreaterThan(2)
  expect(new Set(traces).size).toBe(traces.length)
})
