/** The targets of the `schemas` workload. */
import { atLeastShare, atMostTimes, type Reader, type TargetResult } from './target.ts'

/** Hash tables double in steps, and a larger heap misses the CPU's caches more often. */
const FLAT_TOLERANCE = 1.25

export function findSchemaTargets(get: Reader): TargetResult[] {
  const rate = (name: string): number | null => get('schemas', name, 'records', '1/s')
  const flat = (metric: string, unit: string): TargetResult => {
    const at = (count: number): number | null => get('schemas', `registry of ${count} schemas`, metric, unit)
    return atMostTimes(
      `${metric} with 100,000 schemas`,
      'that with 10,000',
      FLAT_TOLERANCE,
      unit,
      at(100_000),
      at(10_000),
    )
  }
  return [
    atLeastShare(
      'produce with schema validation',
      'that without',
      0.9,
      'records/s',
      rate('produce with validation'),
      rate('produce without validation'),
    ),
    atLeastShare(
      'Avro serializer',
      "Confluent's",
      1,
      'records/s',
      rate('Avro serializer, Millrace'),
      rate('Avro serializer, Confluent'),
    ),
    flat('lookup', 'µs'),
    flat('heap per schema', 'B'),
  ]
}
