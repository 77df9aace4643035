import { expect, it } from 'vitest'
import { generateProgram } from './programs.ts'

const generate = () => Array.from({ length: 1000 }, (_, seed) => generateProgram(seed))

it('a seed determines its program, and no two seeds give the same one', () => {
  const programs = generate()

  for (const program of programs) expect(generateProgram(program.seed)).toEqual(program)
  expect(new Set(programs.map((program) => JSON.stringify({ ...program, seed: 0 }))).size).toBe(1000)
})

it('programs are of every kind, and have from 1 to 200 partitions', () => {
  const programs = generate()
  const counts = programs
    .flatMap((program) => (program.kind === 'raw' ? [] : [program.partitions]))
    .sort((a, b) => a - b)

  expect(new Set(programs.map(({ kind }) => kind))).toEqual(new Set(['write', 'read', 'raw']))
  expect(counts[0]).toBe(1)
  expect(counts.at(-1)).toBeGreaterThan(190)
  expect(counts.at(-1)).toBeLessThanOrEqual(200)
})
