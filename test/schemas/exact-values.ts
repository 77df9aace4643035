/** Seeded schemas with one field `v`, JSON values that are hard to keep, and a judge of whether one came back. */
import { Choices } from './generators.ts'
import { proto3, record } from './support.ts'

const decimal = (precision, scale) => ({ logicalType: 'decimal', precision, scale })
const AVRO_TYPES = [
  ...['int', 'long', 'float', 'double', 'string', 'bytes', 'null'],
  { type: 'bytes', ...decimal(18, 2) },
  { type: 'fixed', name: 'D', size: 16, ...decimal(38, 18) },
  { type: 'fixed', name: 'F', size: 3 },
  { type: 'enum', name: 'E', symbols: ['abcd', 'NaN'] },
]
const PROTO_TYPES = 'int32 int64 uint64 sint64 fixed64 sfixed32 float double string bytes'.split(' ')
const NUMBERS = [
  ...[24n, 31n, 32n, 53n, 63n, 64n].flatMap((bits) =>
    [-1n, 0n, 1n].flatMap((step) => [2n ** bits + step, step - 2n ** bits]),
  ),
  ...'0 7 0.1 12.50 1e3 1e-7 1e39 1700000000123 99999999999999.99 1.123456789012345678'.split(' '),
].map(String)
const STRINGS = ['hello world', 'abcd', 'ab cd', 'hello', 'YQ==', 'YR', '', 'NaN', '12.50', 'é', '\ud800']

function scalar(random) {
  const digits = (count) => Array.from({ length: count }, () => random.below(10)).join('')
  const long = () => `${random.pick(['', '-'])}${1 + random.below(9)}${digits(random.below(20))}`
  return random.pick([
    () => random.pick(NUMBERS),
    long,
    () => `${long()}.${digits(random.pick([1, 2, 2, 9, 18]))}`,
    () => JSON.stringify(random.pick(STRINGS)),
  ])()
}

/** `rounds` is the floating-point type that the field declares as its only numeric one, if any. In JavaScript, a decimal is bytes. */
export function exactCase(seed, type = ['AVRO', 'AVRO', 'PROTOBUF', 'JSON'][seed % 4], valueCount = 12) {
  const random = new Choices(seed)
  random.below(2)
  const values = Array.from({ length: valueCount }, () => scalar(random))
  const rounding = (names) => (names.length === 1 && /^(float|double)$/.test(names[0]) ? names[0] : null)
  if (type === 'JSON') {
    const v = { type: random.pick(['number', 'integer', ['number', 'string']]) }
    return { type, values, rounds: null, schema: JSON.stringify({ properties: { v } }) }
  }
  if (type === 'PROTOBUF') {
    const kind = random.pick(PROTO_TYPES)
    return { type, values, rounds: rounding([kind]), schema: proto3(`message R { optional ${kind} v = 1; }`) }
  }
  const picked = Array.from({ length: 1 + random.below(4) }, () => random.pick(AVRO_TYPES))
  const branches = [...new Map(picked.map((one) => [one.name ?? one.type ?? one, one])).values()]
  const numeric = branches.filter((one) => /^(int|long|float|double)$/.test(one) || one.logicalType)
  const field = { name: 'v', type: branches.length === 1 ? branches[0] : branches }
  return {
    type,
    values,
    rounds: rounding(numeric),
    widest: ['double', 'float'].find((one) => numeric.includes(one)),
    roundsInJavaScript: rounding(numeric.filter((one) => !one.logicalType)),
    schema: JSON.stringify(record('R', field)),
  }
}

/** The same for equal numbers; null for other text. */
function canonical(text) {
  const [, whole, fraction = '', power = 0] = /^(-?\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i.exec(text) ?? []
  if (whole === undefined) return null
  const shift = 100 + Number(power) - fraction.length
  return String(BigInt(whole + fraction) * 10n ** BigInt(shift))
}

/**
 * A union rounds to its `widest` floating-point branch, but never changes an integer.
 *
 * @param read - A JSON scalar. A decimal may be in quotes on either side.
 */
export function isKept({ rounds, widest }, given, read) {
  const [a, b] = [given, read].map((text) => (text.startsWith('"') ? JSON.parse(text) : text))
  if (canonical(a) === null || canonical(b) === null) return a.toWellFormed() === b || a === b
  if (canonical(a) === canonical(b)) return true
  const round = (rounds ?? widest) === 'float' ? Math.fround : Number
  const isClosest = round(Number(a)) === round(Number(b))
  if (rounds !== null) return isClosest
  if (/^-?\d+$/.test(a)) return widest !== undefined && isClosest && BigInt(round(Number(b))) === BigInt(a)
  return isClosest && (widest !== undefined || canonical(Number(b).toPrecision(17)) === canonical(a))
}

/** The scalar of `{"v":…}`, without the name of its union branch. */
export const scalarOf = (json) => /^\{"v":(?:\{"\w+":)?(.*?)\}+$/s.exec(json.trim())[1]
