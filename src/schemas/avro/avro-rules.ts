/** The registry's rules for Avro schemas. */
import { parseJson } from '../core/exact-json.ts'
import type { FormatRules } from '../core/format.ts'
import { SCHEMA_DEPTH_MAX } from '../core/limits.ts'
import { checkAvro } from './avro-check.ts'
import { compareAvro } from './avro-compatibility.ts'
import { parseAvro, type AvroSchema } from './avro-schema.ts'
import { printAvro } from './avro-text.ts'

export const avroRules: FormatRules<AvroSchema> = {
  parse: parseAvro,
  check: checkAvro,
  print(schema, normalizes) {
    const text = printAvro(schema, normalizes)
    // Check the depth again. The printed text declares a type at its first use, which may be nested deeper than in the original text.
    if (schema.hasForwardReference) parseJson(text, SCHEMA_DEPTH_MAX)
    return text
  },
  identify: printAvro,
  identifyFormerly: (schema) => (normalizes) => printAvro(schema, normalizes, true),
  compare: (reader, writer) => compareAvro(reader.root, writer.root),
}
