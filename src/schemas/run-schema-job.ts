/** Runs a job of the registry. A format and its library are loaded by the first job that needs them. */
import { sha256 } from '@noble/hashes/sha2.js'
import { toBase64 } from '../base/base64.ts'
import { loadModule } from '../base/module-loads.ts'
import { parseJson, stringifyJson } from './core/exact-json.ts'
import type { FormatRules } from './core/format.ts'
import { FINDINGS_MAX, VALUE_DEPTH_MAX } from './core/limits.ts'
import { SchemaFault, shorten } from './core/schema-fault.ts'
import type { SchemaSource, SchemaType } from './core/schema-types.ts'
import type {
  CompareJob,
  DigestJob,
  JobOutcome,
  JobResults,
  ParsedSchema,
  ParseJob,
  SchemaHashes,
  SchemaJob,
} from './schema-job.ts'

const RULES: Readonly<Record<SchemaType, () => Promise<FormatRules<unknown>>>> = {
  AVRO: async () => (await import('./avro/avro-rules.ts')).avroRules,
  PROTOBUF: async () => (await import('./protobuf/proto-rules.ts')).protoRules,
  JSON: async () => (await import('./json/json-rules.ts')).jsonRules,
}

const utf8 = new TextEncoder()

export async function runSchemaJob(job: SchemaJob): Promise<JobOutcome> {
  if (job.kind === 'digest') return { result: digest(job) }
  if (job.kind === 'serialize') {
    const { parseProtoSchema, serializeProto } = await loadModule(() => import('./protobuf/proto-schema.ts'))
    return attempt(() => serializeProto(parseProtoSchema(job.source)))
  }
  const rules = await loadModule(RULES[job.source.type])
  return attempt(() => (job.kind === 'parse' ? parse(rules, job) : compare(rules, job)))
}

function attempt<Result>(run: () => Result): JobOutcome<Result> {
  try {
    return { result: run() }
  } catch (error) {
    if (error instanceof SchemaFault) return { fault: error.message }
    // A `RangeError` is a stack overflow. Types can refer to each other in a chain of any length without being nested in the text.
    if (error instanceof RangeError) return { fault: 'its types are nested too deeply' }
    // Treat any other error as invalid input. A descriptor may lack any field, and the libraries throw arbitrary errors for
    // unusual input.
    return { fault: `it is malformed (${shorten((error as Error).message)})` }
  }
}

function parse(rules: FormatRules<unknown>, job: ParseJob): JobResults['parse'] {
  const { source, normalizes, isNew, previous } = job
  const schema = rules.parse(source)
  const checked = attempt(() => {
    if (isNew) rules.check(schema, previous === undefined ? null : rules.parse(previous))
  })
  const hashes = (identify: (isNormal: boolean) => string): SchemaHashes => {
    const normalHash = hashOf(job, identify(true))
    return { hash: normalizes ? normalHash : hashOf(job, identify(false)), normalHash }
  }
  const current = hashes((isNormal) => rules.identify(schema, isNormal))
  // Compute the hashes under the rules from before `millrace.version` 4. If those rules reject the schema, it was never stored under
  // them, so use the current hashes.
  const former = attempt(() => {
    const identify = rules.identifyFormerly(schema, source)
    return identify === null ? current : hashes(identify)
  })
  return {
    text: rules.print(schema, normalizes),
    ...current,
    ...rules.traits?.(schema),
    former: 'result' in former ? former.result : current,
    objection: 'fault' in checked ? checked.fault : null,
  }
}

/** Hashes a schema that cannot be parsed. The formatting of JSON is ignored, because each client formats it differently. */
function digest(job: DigestJob): ParsedSchema {
  const { text } = job.source
  const json = attempt(() => parseJson(text, VALUE_DEPTH_MAX, { numbers: 'exact', allowsComments: true }))
  const hash = (sortsKeys: boolean): string =>
    hashOf(job, `unchecked\n${'result' in json ? stringifyJson(json.result, { sortsKeys }) : text.trim()}`)
  return { text, hash: hash(false), normalHash: hash(true) }
}

function hashOf({ source, references }: ParseJob | DigestJob, identity: string): string {
  return toBase64(sha256(utf8.encode(`${source.type}\n${references}\n${identity}`)))
}

function compare(
  rules: FormatRules<unknown>,
  { source, others, isBackward, isForward, policy }: CompareJob,
): string[] {
  const schema = rules.parse(source)
  const explain = (version: number, other: SchemaSource): string[] => {
    if (other.type !== source.type)
      return [
        `SCHEMA_TYPE_CHANGED: version ${version} is ${other.type}, and the new schema is ${source.type}`,
      ]
    const earlier = rules.parse(other)
    const sentences = (lead: string, reader: unknown, writer: unknown): string[] =>
      rules
        .compare(reader, writer, policy)
        .map(({ rule, place, detail }) => `${rule} at ${shorten(place)}: ${shorten(detail)} (${lead})`)
    return [
      ...(isBackward ? sentences(`reader: the new schema, writer: version ${version}`, schema, earlier) : []),
      ...(isForward ? sentences(`reader: version ${version}, writer: the new schema`, earlier, schema) : []),
    ]
  }
  for (const { version, source: other } of others) {
    const sentences = explain(version, other)
    if (sentences.length > 0) return [...new Set(sentences)].slice(0, FINDINGS_MAX)
  }
  return []
}
