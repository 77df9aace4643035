import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { format, resolveConfig } from 'prettier'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  BEGIN_MARKER,
  END_MARKER,
  replaceBlock,
  formatMarkdown,
  writeDocument,
} from '../../bench/markdown.ts'
import { type Report } from '../../bench/report.ts'
import { NO_CONDITIONS } from '../../bench/workload.ts'

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'bench-markdown-'))
})
afterEach(() => rmSync(directory, { recursive: true }))

const report: Report = {
  version: 1,
  startedAt: '2026-11-21T01:02:03.000Z',
  isToy: false,
  environment: {
    processor: 'a processor',
    cores: 2,
    memoryGiB: 24,
    system: 'linux',
    volume: 'ext4',
    node: '20.19.0',
    packageVersion: '0.1.0',
    commit: 'abcdef0',
    loadAverage: 1.5,
  },
  cases: [
    {
      workload: 'sustained',
      name: 'Millrace disk: a | b',
      conditions: { ...NO_CONDITIONS, durability: 'disk' },
      repetitions: 3,
      metrics: [
        { name: 'brokers CPU', unit: 's/M records', better: 'lower', median: 5, min: 5, max: 5, values: [5] },
      ],
      latency: null,
      workHash: '0123456789abcdef',
    },
  ],
}

describe('writeDocument()', () => {
  it('replaces what is between the markers, keeps the rest, writes pictures, and does the same again', async () => {
    const path = join(directory, 'performance.md')
    writeFileSync(path, `# Title\n\n${BEGIN_MARKER}\n\nold figures\n\n${END_MARKER}\n\nThe end.\n`)

    const written = writeDocument(report, path, 'A note.')
    const text = readFileSync(path, 'utf8')
    writeDocument(report, path, 'A note.')

    expect(written).toEqual([path, join(directory, 'performance-cpu.svg')])
    expect(text).toContain('# Title')
    expect(text).toContain('The end.')
    expect(text).toContain('\nA note.\n')
    expect(text).not.toContain('old figures')
    for (const part of [
      '2026-11-21 01:02 UTC',
      'Millrace at commit abcdef0',
      'load average 1.50',
      '| 5.00 ',
      'a \\| b',
    ]) {
      expect(text).toContain(part)
    }
    expect(text).toContain('![performance cpu](performance-cpu.svg)')
    expect(readFileSync(path, 'utf8')).toBe(text)
    expect(readFileSync(join(directory, 'performance-cpu.svg'), 'utf8')).toContain('<svg')
    const style = await resolveConfig(import.meta.filename)
    expect(await format(text, { ...style, parser: 'markdown' })).toBe(text)
  })

  it('leaves a baseline out of the manual', () => {
    const path = join(directory, 'performance.md')
    writeFileSync(path, `${BEGIN_MARKER}\n${END_MARKER}\n`)
    const systems = ['Kafka', 'Baseline disk']
    const metrics = [{ name: 'throughput', unit: 'MB/s', values: [5] }]
    const cases = systems.map((system) => ({
      ...report.cases[0],
      workload: 'sustained',
      name: `${system}: bulk`,
      metrics,
    }))
    const warmUps = systems.map((system) => ({ system, load: 'mixed', points: [[9, 30]], isFlat: true }))

    writeDocument({ ...report, cases, warmUps }, path)

    expect(readFileSync(path, 'utf8')).toContain('Kafka, no fsync')
    expect(readFileSync(path, 'utf8')).not.toMatch(/mixed|warm/)
    expect(formatMarkdown({ ...report, cases, warmUps }, [])).toMatch(/Kafka, no fsync +\| mixed/)
    expect(readFileSync(path, 'utf8')).not.toContain('Baseline')
  })

  it('says which systems are missing in a comparison', () => {
    const path = join(directory, 'performance.md')
    writeFileSync(path, `${BEGIN_MARKER}\n${END_MARKER}\n`)
    const compared = { ...report.cases[0]!, workload: 'neighbours', name: 'Millrace: at a rate' }
    const absent = [{ system: 'Another', why: 'its package is not installed' }]

    writeDocument({ ...report, cases: [compared], absent }, path)

    expect(readFileSync(path, 'utf8')).toContain('Left out: Another: its package is not installed.')
  })

  it('rejects a report that is no comparison, which would erase the tables', () => {
    const cases = [{ ...report.cases[0]!, workload: 'keys' }]
    expect(() => writeDocument({ ...report, cases }, 'd.md')).toThrow('the report is not of a comparison')
  })

  it.each([
    'no markers',
    BEGIN_MARKER,
    `${END_MARKER}${BEGIN_MARKER}`,
    `${BEGIN_MARKER}${END_MARKER}`.repeat(2),
  ])('refuses a document without exactly one pair of markers: %s', (document) => {
    expect(() => replaceBlock(document, 'x', 'd.md')).toThrow(
      'Cannot write measurements into d.md: expected one',
    )
  })
})
