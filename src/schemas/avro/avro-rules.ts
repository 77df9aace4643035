/** Avro for the registry. */
import type { FormatRules } from '../core/format.ts'
import { checkAvro } from './avro-check.ts'
import { compareAvro } from './avro-compatibility.ts'
import { parseAvro } from './avro-schema.ts'
import type { AvroSchema } from './avro-schema.ts'
import { printAvro } from './avro-text.ts'

export const avroRules: FormatRules<AvroSchema> = {
  parse: parseAvro,
  check: checkAvro,
  print: printAvro,
  identify: printAvro,
  compare: (reader, writer) => compareAvro(reader.root, writer.root),
}
