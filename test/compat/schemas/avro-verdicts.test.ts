/** Our verdicts on generated pairs of Avro schemas equal those of Java Avro's SchemaCompatibility. */
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { expect, it } from 'vitest'
import { avroSchema, pairOf } from '../../schemas/generators.ts'
import { findings, parse } from '../../schemas/support.ts'
import { seedFromEnv } from '../../support/seed.ts'

const TARGET = process.env.COMPAT_JAVA_TARGET ?? ''
const PAIR_COUNT = 4000

it.skipIf(!existsSync(`${TARGET}/classes/AvroVerdicts.class`))(
  'Avro verdicts equal those of Java',
  async () => {
    const seed = seedFromEnv('Avro verdicts')
    const pairs = Array.from({ length: PAIR_COUNT / 2 }, (_, index) =>
      pairOf(avroSchema, seed + index),
    ).flatMap((pair) => [pair, pair.toReversed()])
    // Java gets the text that the registry stores, so that the printer is tested too.
    const lines = []
    for (const schema of pairs.flat()) lines.push((await parse('AVRO', schema)).text)
    const java = execFileSync('java', ['-cp', `${TARGET}/classes:${TARGET}/dependency/*`, 'AvroVerdicts'], {
      input: lines.join('\n'),
      encoding: 'utf8',
    })
      .trim()
      .split('\n')
    const differences = []
    for (const [index, [reader, writer]] of pairs.entries()) {
      const reasons = await findings('AVRO', reader, writer)
      if ((reasons.length === 0 ? 'COMPATIBLE' : 'INCOMPATIBLE') !== java[index])
        differences.push(JSON.stringify({ reader, writer, reasons }))
    }
    expect(differences.slice(0, 3)).toEqual([])
    for (const verdict of ['COMPATIBLE', 'INCOMPATIBLE'])
      expect(java.filter((one) => one === verdict).length).toBeGreaterThan(PAIR_COUNT / 5)
  },
)
