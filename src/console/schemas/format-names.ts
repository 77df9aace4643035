/** How the console names schema formats. */
import type { SchemaType } from '../../browser.ts'

export const FORMAT_NAMES: Readonly<Record<SchemaType, string>> = {
  AVRO: 'Avro',
  PROTOBUF: 'Protobuf',
  JSON: 'JSON Schema',
}
