import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { Histogram } from '../../bench/core/histogram.ts'
import { runWorkload } from '../../bench/runner.ts'
import { NO_CONDITIONS, type Case, type Measurement, type Workload } from '../../bench/workload.ts'

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'bench-runner-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

const rate = (value: number) => ({ name: 'rate', unit: '1/s', value, better: 'higher' as const })
const caseOf = (name: string, run: () => Measurement): Case => ({
  name,
  conditions: NO_CONDITIONS,
  run: () => Promise.resolve(run()),
})
const workloadOf = (
  cases: readonly Case[],
  opened?: (onClose: (task: () => void) => void) => void,
): Workload => ({
  name: 'w',
  summary: 's',
  open: (context) => {
    opened?.((task) => context.onClose(task))
    return Promise.resolve(cases)
  },
})
const options = {
  isToy: false,
  repetitions: 3,
  durability: 'disk' as const,
  profileDirectory: null,
  only: '',
  interruption: new AbortController(),
  onProgress: () => undefined,
}

describe('runWorkload()', () => {
  it('runs cases in turn, there and back, after a round that does not count', async () => {
    const order: string[] = []
    const measure = (name: string) =>
      caseOf(name, () => ({ metrics: [rate(order.push(name))], work: 'same' }))

    const results = await runWorkload(workloadOf([measure('a'), measure('b')]), { ...options, directory })

    expect(order.join('')).toBe('ba' + 'ab' + 'ba' + 'ab')
    expect(results[0]!.metrics).toEqual([
      { name: 'rate', unit: '1/s', better: 'higher', median: 6, min: 3, max: 7, values: [3, 6, 7] },
    ])
    expect(results[1]).toMatchObject({ name: 'b', repetitions: 3, latency: null })
  })

  it('runs sections one after the other, and drops only a case that fails', async () => {
    const order: string[] = []
    const failures: string[] = []
    const saved: number[] = []
    const measure = (name: string, section: string): Case => ({
      ...caseOf(name, () => {
        if (order.push(name) > 2 && name === 'b') throw new Error('broken')
        return { metrics: [rate(1)], work: 'same' }
      }),
      section,
    })
    const workload = {
      ...workloadOf([measure('a', 'x'), measure('c', 'y'), measure('b', 'x')]),
      warmsItself: true,
    }

    const results = await runWorkload(workload, {
      ...options,
      directory,
      onResults: ({ length }) => saved.push(length),
      onFailure: (name, { message }) => failures.push(`${name} ${message}`),
    })

    expect(order.join('')).toBe('ab' + 'ba' + 'a' + 'ccc')
    expect(failures).toEqual(['b broken'])
    expect(saved.join('')).toBe('12111222')
    expect(results).toMatchObject(['a', 'c'].map((name) => ({ name, repetitions: 3 })))
  })

  it('prepares all paired cases before it runs them together, and drops only one that fails', async () => {
    const events: string[] = []
    const paired = (name: string): Case => ({
      name,
      conditions: NO_CONDITIONS,
      prepare: async () => {
        await Promise.resolve()
        if (name === 'broken') throw new Error('no cluster')
        events.push(`prepare ${name}`)
      },
      run: async () => {
        events.push(`start ${name}`)
        await Promise.resolve()
        events.push(`end ${name}`)
        return { metrics: [rate(1)], work: 'same' }
      },
    })
    const workload = { ...workloadOf(['a', 'broken', 'b'].map(paired)), warmsItself: true, isPaired: true }
    const onFailure = (name: string) => void events.push(`drop ${name}`)

    const results = await runWorkload(workload, { ...options, directory, repetitions: 2, onFailure })

    expect(events.join(', ')).toBe(
      'prepare a, drop broken, prepare b, start a, start b, end a, end b, ' +
        'prepare b, prepare a, start b, start a, end b, end a',
    )
    expect(results).toMatchObject(['a', 'b'].map((name) => ({ name, repetitions: 2 })))
  })

  it('pools latencies and names only percentiles that have samples beyond them', async () => {
    const latency = new Histogram()
    for (let ns = 1; ns <= 100; ns++) latency.record(ns)
    const timed = caseOf('a', () => ({ metrics: [], latency, work: 'same' }))

    const [result] = await runWorkload(workloadOf([timed]), { ...options, directory })

    expect(Histogram.fromData(result!.latency!).count).toBe(300)
    expect(result!.metrics.map(({ name, median }) => [name, median])).toEqual([['p50', 0.05], ['p95', 0.095], ['p99', 0.099]]) // prettier-ignore
  })

  it('gives equal work an equal hash and refuses repetitions that did different work', async () => {
    const same = workloadOf([caseOf('a', () => ({ metrics: [], work: '5 bytes' }))])
    const [first] = await runWorkload(same, { ...options, directory })
    const [second] = await runWorkload(same, { ...options, directory, isToy: true, repetitions: 1 })
    expect(first!.workHash).toBe(second!.workHash)
    expect(first!.workHash).toMatch(/^[0-9a-f]{16}$/)

    let count = 0
    const changing = workloadOf([caseOf('a', () => ({ metrics: [], work: `${++count} bytes` }))])
    await expect(runWorkload(changing, { ...options, directory })).rejects.toThrow(
      'Cannot repeat w, a: the repetitions did different work: 2 bytes | 3 bytes',
    )
  })

  it('closes what was opened, last first, and removes its directory, also after a failure', async () => {
    const closed: string[] = []
    const failing = caseOf('a', () => {
      throw new Error('broken')
    })
    const workload = workloadOf([failing], (onClose) => {
      onClose(
        () => void closed.push(existsSync(join(directory, readdirSync(directory)[0]!)) ? 'first' : 'gone'),
      )
      onClose(() => void closed.push('second'))
    })

    await expect(runWorkload(workload, { ...options, directory })).rejects.toThrow('broken')

    expect(closed).toEqual(['second', 'first'])
    expect(readdirSync(directory)).toEqual([])
  })

  it('runs only the cases that are wanted, and none of them twice for a profile', async () => {
    const order: string[] = []
    const measure = (name: string) =>
      caseOf(name, () => ({ metrics: [rate(order.push(name))], work: 'same' }))
    const workload = workloadOf([measure('TCP, 1 KiB'), measure('TCP, 100 B')])

    const results = await runWorkload(workload, {
      ...options,
      directory,
      only: '100 B',
      repetitions: 1,
      profileDirectory: directory,
    })

    expect(order).toEqual(['TCP, 100 B'])
    expect(results.map(({ name }) => name)).toEqual(['TCP, 100 B'])
  })

  it('stops in the middle of a case when interrupted, and closes what was opened', async () => {
    const interruption = new AbortController()
    const closed: string[] = []
    const endless: Case = {
      name: 'a',
      conditions: NO_CONDITIONS,
      run: () => {
        interruption.abort(new Error('interrupted'))
        return new Promise(() => undefined)
      },
    }
    const workload = workloadOf([endless], (onClose) => onClose(() => void closed.push('closed')))

    const running = runWorkload(workload, { ...options, directory, interruption })

    await expect(running).rejects.toThrow('interrupted')
    expect(closed).toEqual(['closed'])
    expect(readdirSync(directory)).toEqual([])
  })
})
