/** Runs the registry's jobs and the client's codecs without a broker. */
import { avroCodecs } from '../../src/schemas/avro/avro-codecs.ts'
import { parseJson } from '../../src/schemas/core/exact-json.ts'
import { ValueWriter } from '../../src/schemas/core/value-writer.ts'
import { jsonCodecs } from '../../src/schemas/json/json-codecs.ts'
import { protoCodecs } from '../../src/schemas/protobuf/proto-codecs.ts'
import { runSchemaJob } from '../../src/schemas/run-schema-job.ts'

const CODECS = { AVRO: avroCodecs, PROTOBUF: protoCodecs, JSON: jsonCodecs }
const PLAIN = { isJson: false, usesBigInt: false }

export const sourceOf = (type, schema, imports = []) => ({
  type,
  text: typeof schema === 'string' ? schema : JSON.stringify(schema),
  imports,
})
export const record = (name, ...fields) => ({ type: 'record', name, fields })
export const proto3 = (text) => `syntax = "proto3"; ${text}`

/** The stored form, or `{ fault }`. */
export async function parse(type, schema, { normalizes = false, imports = [] } = {}) {
  const { result, fault = result.objection } = await runSchemaJob({
    kind: 'parse',
    source: sourceOf(type, schema, imports),
    references: '',
    normalizes,
    isNew: true,
  })
  return fault === null ? result : { fault }
}

export async function findings(type, reader, writer, policy = 'STRICT') {
  const others = [{ version: 1, source: sourceOf(type, writer) }]
  const { result, fault } = await runSchemaJob({
    kind: 'compare',
    source: sourceOf(type, reader),
    others,
    isBackward: true,
    isForward: false,
    policy,
  })
  if (fault !== undefined) throw new Error(fault)
  return result
}

export function encode(type, schema, value, options = {}) {
  const writer = new ValueWriter()
  CODECS[type].encoder(sourceOf(type, schema), { ...PLAIN, ...options })(writer, value)
  return writer.toBytes()
}

/** As `jsonEncoder` does. */
export const encodeJson = (type, schema, json) =>
  encode(type, schema, parseJson(json, 100, { numbers: type === 'JSON' ? 'written' : 'exact' }), {
    isJson: true,
  })

export function decode(type, writer, bytes, { reader, ...options } = {}) {
  return CODECS[type].decoder(sourceOf(type, writer), reader === undefined ? null : sourceOf(type, reader), {
    ...PLAIN,
    ...options,
  })(bytes, 0)
}
