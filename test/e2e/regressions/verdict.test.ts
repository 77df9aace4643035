import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { REPOSITORY } from '../../support/repository.ts'
import { ACCEPTED_CHANGES } from './accepted-changes.ts'
import { generateProgram } from './programs.ts'
import { compareResults, confirmFindings, findChange, selectChanges, type AcceptedChange } from './verdict.ts'

const compare = (before, after) =>
  compareResults({ numbers: before, digests: {} }, { numbers: after, digests: {} }).map(({ text }) => text)

describe('compareResults()', () => {
  it.each([
    [
      'twice the baseline',
      { 'waitMs live': 8000 },
      { 'waitMs live': 16_000 },
      'waitMs live: 8000 became 16000',
    ],
    ['twice the floor', { requests: 1 }, { requests: 400 }, 'requests: 1 became 400'],
    ['a fault that the baseline lacks', {}, { overtaken: 1 }, 'overtaken: 0 became 1'],
    ['a wrong result that the baseline has too', { lost: 3 }, { lost: 1 }, 'lost: 3 became 1'],
    ['a crash', {}, { crashed: 1 }, 'crashed: 0 became 1'],
  ])('finds %s', (_, before, after, text) => {
    expect(compare(before, after)).toEqual([text])
  })

  it.each([
    ['less than twice the baseline', { waitMs: 8000 }, { waitMs: 15_999 }],
    ['less than twice the floor', { requests: 1 }, { requests: 399 }],
    ['equal results', { overtaken: 2, lost: 0, failedCalls: 0 }, { overtaken: 2, lost: 0, failedCalls: 0 }],
    ['any cost where the baseline crashed', { crashed: 1 }, { requests: 5000 }],
  ])('passes %s', (_, before, after) => {
    expect(compare(before, after)).toEqual([])
  })

  it('compares the stored records of the writers that both builds completed', () => {
    const before = { numbers: {}, digests: { a: '1', b: '2' } }
    const after = { numbers: {}, digests: { a: '1', b: '3', c: '4' } }

    expect(compareResults(before, after)).toEqual([expect.objectContaining({ key: 'stored b' })])
  })
})

describe('confirmFindings()', () => {
  const confirm = async (...runs: Record<string, number>[]) => {
    const pairs = runs.map(
      (numbers) =>
        [
          { numbers: {}, digests: {} },
          { numbers, digests: {} },
        ] as const,
    )
    return (await confirmFindings(3, async () => pairs.shift()!)).map(({ key }) => key)
  }

  it('keeps only what every pair of runs shows', async () => {
    const both = { 'overtaken a': 1, 'overtaken b': 1 }

    expect(await confirm(both, { 'overtaken a': 2 }, both)).toEqual(['overtaken a'])
  })

  it('keeps a wrong result that one run shows', async () => {
    expect(await confirm({ overtaken: 1 }, { lost: 1 }, {})).toEqual(['lost'])
  })
})

describe('an accepted change', () => {
  const change: AcceptedChange = {
    measure: 'connections',
    covers: ({ kind }) => kind === 'read',
    reason: 'heartbeats must not wait',
    note: 'a third connection',
  }

  it('needs a reason and its line in the upgrade notes', () => {
    expect(selectChanges([change], '', 'needs a third\n  connection')).toEqual([change])
    expect(() => selectChanges([change], '', 'other notes')).toThrow('the upgrade notes lack')
    expect(() => selectChanges([{ ...change, note: '' }], '', '')).toThrow('the upgrade notes lack')
    expect(() => selectChanges([{ ...change, reason: '' }], '', change.note)).toThrow('no reason')
  })

  it('stops applying once the baseline has released it', () => {
    expect(selectChanges([change], change.note, change.note)).toEqual([])
  })

  it('covers only its measure and its programs', () => {
    const find = (seed, measure) =>
      findChange([change], generateProgram(seed), { key: measure, measure, text: '' })

    expect([find(2, 'connections'), find(2, 'requests'), find(1, 'connections')]).toEqual([
      change,
      null,
      null,
    ])
  })

  it('is in the changelog, for each entry of the list', () => {
    const notes = readFileSync(join(REPOSITORY, 'CHANGELOG.md'), 'utf8')

    expect(selectChanges(ACCEPTED_CHANGES, '', notes)).toEqual(ACCEPTED_CHANGES)
  })
})
