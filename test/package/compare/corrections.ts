/** The intended differences between earlier releases and this checkout. Each quotes its line in docs/operations/upgrade.md, older-releases.md or CHANGELOG.md. */
import { RELEASE_LEVELS } from '../../support/previous-release.ts'
import type { Correction } from './differences.ts'

/** The three patterns match the first three columns of a difference in serdes.slow.test.ts. */
function serde(levels: number[], schema: string, kind: string, change: string, note: string): Correction {
  return { levels, covers: new RegExp(`^(${schema}) \\| (${kind}) \\| (${change}) \\|`), note }
}

const ANY = '[^|]+'
const WRITTEN = 'written otherwise'
const PRINTED = 'read otherwise by toJson'
const NUMERIC_UNION = 'AVRO (null,)?(int|long|float|double),(long|float|double|decimal)'
const JSON_SCHEMA = 'JSON \\w+'

// prettier-ignore
export const SERDE_CORRECTIONS: readonly Correction[] = [
  serde([1, 2, 3, 4], ANY, 'promise|nested promise|collection|built-in', 'refused', 'Serdes refuse a promise'),
  serde([1, 2, 3, 4], 'json', 'nested collection', 'refused', 'a `Map` or `Set` with entries, anywhere'),
  serde([1, 2, 3, 4], `json|${JSON_SCHEMA}|PROTOBUF N`, '(nested )?getters', WRITTEN, 'Serdes read getters'),
  serde([3, 4], 'AVRO map|PROTOBUF (map\\S+|[A-Z]\\w+)', 'getters', 'refused', 'whose getters match no field'),
  serde([3, 4], 'PROTOBUF map\\S+', 'null member', 'refused', 'A Protobuf map refuses `null`'),
  serde([3, 4], 'PROTOBUF map\\S+', 'undefined member', WRITTEN, 'leaves out a key with `undefined`'),
  serde([4], 'JSON dangling', ANY, 'unreadable for the release', 'a `$dynamicRef` that cannot be applied'),
  serde([3], '(AVRO|PROTOBUF) (float|float,long|null,int,float)', 'beyond float', 'refused', 'A number beyond the range of a `float`'),
  serde([3], NUMERIC_UNION, '(large|64-bit) integer', 'refused', 'An integer that no branch of a union holds'),
  serde([3], 'AVRO (int|long|decimal|(null,)?timestamp)|PROTOBUF (E|[a-z ]+(32|64))', 'long fraction', 'refused', 'More digits than an integer or decimal holds'),
  serde([3], 'JSON (bounded|cents|integer|listed)', 'long fraction|64-bit integer', 'refused', 'A number that fits its JSON Schema only when rounded'),
  serde([3], 'JSON dynamic', ANY, 'refused', 'A value that violates a `$dynamicRef`'),
  serde([3], JSON_SCHEMA, 'infinity', 'refused', '`Infinity` in JSON Schema'),
  serde([3], '(AVRO|PROTOBUF) (bare |null,)?bytes', 'text|digits|words', 'refused', 'Text for bytes that only resembles base64'),
  serde([3], 'AVRO (map|(null,)?record)|PROTOBUF map\\S+', 'date', 'refused', 'A `Map`, `Set` or `Date` for a record'),
  serde([3], 'PROTOBUF map\\S+', 'repeated key', 'refused', 'Two spellings of one key'),
  serde([3], 'AVRO (float,double|float,long|double,decimal)', '(large|64-bit) integer|fraction|magnitude|beyond float|17 digits', WRITTEN, 'the branch that keeps it best'),
  serde([3], 'AVRO bytes,string', 'text|digits|words|(wrapped )?base64', WRITTEN, 'to `string` before `bytes`'),
  serde([3], `AVRO decimal|${NUMERIC_UNION}`, 'long fraction', WRITTEN, 'keep the digits of numbers'),
  serde([3], JSON_SCHEMA, 'long fraction|17 digits|spelling|negative zero', `${WRITTEN}|${PRINTED}`, 'keep the digits of numbers'),
  serde([3], ANY, 'negative zero', PRINTED, 'including `-0.0`'),
  serde([3], 'AVRO double,(string|decimal)', 'NaN|infinity|object', PRINTED, '`{"double":"NaN"}`'),
  serde([3], 'AVRO bare decimal', ANY, PRINTED, 'A schema that is only a decimal'),
  serde([3], 'AVRO bare decimal', 'text|digits|words|(wrapped )?base64', `refused|${WRITTEN}`, 'A schema that is only a decimal'),
  serde([3], 'PROTOBUF Value', 'constant|empty object', WRITTEN, 'For a `google.protobuf.Value`'),
]

export const NUMBERING_CORRECTIONS: readonly Correction[] = [
  {
    levels: [3],
    covers: /^new-subject \| from (3 to|.* to 3:)/,
    note: 'Clients of 0.2.0 cannot share a subject',
  },
]

export const TYPE_CORRECTIONS: readonly Correction[] = [
  {
    levels: RELEASE_LEVELS,
    recurs: true,
    covers: /^construct BrokerConfig: .* missing/,
    note: '`BrokerConfig` gains a field',
  },
  {
    levels: RELEASE_LEVELS,
    recurs: true,
    covers: /^implement encode(Request|Response):/,
    note: 'the functions of `millrace/protocol` take each new API',
  },
  {
    levels: [1],
    covers: /^construct (Consumer|Producer)Config: .* missing/,
    note: '`ConsumerConfig` and `ProducerConfig` have more fields',
  },
  {
    levels: [1],
    covers: /^read [\w.]+: Type '(Date|RegExp)' is /,
    note: 'A time may be a `Date`, and topics a `RegExp`',
  },
  {
    levels: [1],
    covers: /^read ([\w.]+: Type '"(share|group|NETWORK_TLS_FAILED)"'|Api(Key|Name):)/,
    note: 'Unions gained members',
  },
]

export const COMMAND_CORRECTIONS: readonly Correction[] = [
  {
    levels: RELEASE_LEVELS,
    covers: /^(stopped|damaged) \d+: dump .* \.json\.\d+\.producerId: \d+ became \d+$/,
    note: 'Every new cluster now issues producer IDs from a random number',
    recurs: true,
  },
  {
    levels: [4],
    covers: /^mirrored \d+: topic describe copied .*\.leaderEpoch: 0 became 100001$/,
    note: 'leader epochs of a mirrored or restored partition continue at least 100,000 above',
  },
  {
    levels: [2, 3, 4],
    covers: /^running \d+: group describe billing \.json\.0\.epoch: 2 became 3$/,
    note: 'consumer protocol group gets epoch 2, not 1',
  },
  {
    levels: [2, 3],
    covers: /^unreachable \d+: cluster health \.code: 0 became 1$/,
    note: 'exits with 1 for an unreachable broker',
  },
  {
    levels: [3],
    covers: /^degraded \d+: topic elect --all-topics .*\.code: 0 became 1$/,
    note: '`topic elect` if a partition stays leaderless',
  },
]
