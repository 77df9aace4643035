/** The files that a schema may import without a reference, reduced to their declarations. Confluent's serializers never register them. */

export const DESCRIPTOR_FILE = 'google/protobuf/descriptor.proto'

/** Builds the text of a message declaration. The `fields` are numbered from 1. */
function message(name: string, ...fields: readonly string[]): string {
  return `message ${name} { ${fields.map((field, index) => `${field} = ${index + 1};`).join(' ')} }`
}

/** Builds the text of optional proto2 fields, numbered from 1. */
function optional(...fields: readonly string[]): string {
  return fields.map((field, index) => `optional ${field} = ${index + 1};`).join(' ')
}

/** Builds the text of an enum declaration. The `symbols` are numbered from 0. */
function enumeration(name: string, symbols: string): string {
  const values = symbols.split(' ').map((symbol, index) => `${symbol} = ${index};`)
  return `enum ${name} { ${values.join(' ')} }`
}

function imports(...names: readonly string[]): string {
  return names.map((name) => `import "google/protobuf/${name}.proto";`).join(' ')
}

const WRAPPERS = {
  Double: 'double',
  Float: 'float',
  Int64: 'int64',
  UInt64: 'uint64',
  Int32: 'int32',
  UInt32: 'uint32',
  Bool: 'bool',
  String: 'string',
  Bytes: 'bytes',
}
const FIELD_KINDS =
  'UNKNOWN DOUBLE FLOAT INT64 UINT64 INT32 FIXED64 FIXED32 BOOL STRING GROUP MESSAGE BYTES UINT32 ENUM SFIXED32 SFIXED64 SINT32 SINT64'
const SOURCE = [
  'repeated Option options',
  'SourceContext source_context',
  'Syntax syntax',
  'string edition',
] as const

/** The declarations of each file, by its path without `.proto`. The directory determines the package. */
const FILES: Readonly<Record<string, readonly string[]>> = {
  'google/protobuf/any': [message('Any', 'string type_url', 'bytes value')],
  'google/protobuf/duration': [message('Duration', 'int64 seconds', 'int32 nanos')],
  'google/protobuf/empty': [message('Empty')],
  'google/protobuf/field_mask': [message('FieldMask', 'repeated string paths')],
  'google/protobuf/source_context': [message('SourceContext', 'string file_name')],
  'google/protobuf/timestamp': [message('Timestamp', 'int64 seconds', 'int32 nanos')],
  'google/protobuf/wrappers': Object.entries(WRAPPERS).map(([name, type]) =>
    message(`${name}Value`, `${type} value`),
  ),
  'google/protobuf/struct': [
    message('Struct', 'map<string, Value> fields'),
    'message Value { oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3;',
    'bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; } }',
    message('ListValue', 'repeated Value values'),
    enumeration('NullValue', 'NULL_VALUE'),
  ],
  'google/protobuf/type': [
    imports('any', 'source_context'),
    message('Type', 'string name', 'repeated Field fields', 'repeated string oneofs', ...SOURCE),
    `message Field { ${enumeration('Kind', FIELD_KINDS.replace(/\w+/g, 'TYPE_$&'))}`,
    enumeration('Cardinality', 'UNKNOWN OPTIONAL REQUIRED REPEATED'.replace(/\w+/g, 'CARDINALITY_$&')),
    'Kind kind = 1; Cardinality cardinality = 2; int32 number = 3; string name = 4; string type_url = 6; int32 oneof_index = 7;',
    'bool packed = 8; repeated Option options = 9; string json_name = 10; string default_value = 11; }',
    message('Enum', 'string name', 'repeated EnumValue enumvalue', ...SOURCE),
    message('EnumValue', 'string name', 'int32 number', 'repeated Option options'),
    message('Option', 'string name', 'Any value'),
    enumeration('Syntax', 'SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS'),
  ],
  'google/protobuf/api': [
    imports('source_context', 'type'),
    message(
      'Api',
      'string name',
      'repeated Method methods',
      'repeated Option options',
      'string version',
      'SourceContext source_context',
      'repeated Mixin mixins',
      'Syntax syntax',
    ),
    message(
      'Method',
      'string name',
      'string request_type_url',
      'bool request_streaming',
      'string response_type_url',
      'bool response_streaming',
      'repeated Option options',
      'Syntax syntax',
    ),
    message('Mixin', 'string name', 'string root'),
  ],
  'google/type/calendar_period': [
    enumeration('CalendarPeriod', 'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR'),
  ],
  'google/type/color': [
    imports('wrappers'),
    message('Color', 'float red', 'float green', 'float blue', 'google.protobuf.FloatValue alpha'),
  ],
  'google/type/date': [message('Date', 'int32 year', 'int32 month', 'int32 day')],
  'google/type/datetime': [
    imports('duration'),
    'message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6;',
    'int32 nanos = 7; oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }',
    message('TimeZone', 'string id', 'string version'),
  ],
  'google/type/dayofweek': [
    enumeration(
      'DayOfWeek',
      'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
    ),
  ],
  'google/type/decimal': [message('Decimal', 'string value')],
  'google/type/expr': [
    message('Expr', 'string expression', 'string title', 'string description', 'string location'),
  ],
  'google/type/fraction': [message('Fraction', 'int64 numerator', 'int64 denominator')],
  'google/type/interval': [
    imports('timestamp'),
    message('Interval', 'google.protobuf.Timestamp start_time', 'google.protobuf.Timestamp end_time'),
  ],
  'google/type/latlng': [message('LatLng', 'double latitude', 'double longitude')],
  'google/type/localized_text': [message('LocalizedText', 'string text', 'string language_code')],
  'google/type/money': [message('Money', 'string currency_code', 'int64 units', 'int32 nanos')],
  'google/type/month': [
    enumeration(
      'Month',
      'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
    ),
  ],
  'google/type/phone_number': [
    `message PhoneNumber { ${message('ShortCode', 'string region_code', 'string number')}`,
    'oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }',
  ],
  'google/type/postal_address': [
    message(
      'PostalAddress',
      'int32 revision',
      'string region_code',
      'string language_code',
      'string postal_code',
      'string sorting_code',
      'string administrative_area',
      'string locality',
      'string sublocality',
      'repeated string address_lines',
      'repeated string recipients',
      'string organization',
    ),
  ],
  'google/type/quaternion': [message('Quaternion', 'double x', 'double y', 'double z', 'double w')],
  'google/type/timeofday': [
    message('TimeOfDay', 'int32 hours', 'int32 minutes', 'int32 seconds', 'int32 nanos'),
  ],
  'confluent/meta': [
    imports('descriptor'),
    message('Meta', 'string doc', 'map<string, string> params', 'repeated string tags'),
    ...Object.entries({
      File: 'file',
      Message: 'message',
      Field: 'field',
      Enum: 'enum',
      EnumValue: 'enum_value',
    }).map(([kind, name]) => `extend google.protobuf.${kind}Options { Meta ${name}_meta = 1088; }`),
  ],
  'confluent/type/decimal': [message('Decimal', 'bytes value', 'uint32 precision', 'int32 scale')],
}

/** The language-specific features of Protobuf editions. Each entry has the extension's name and number, and the body of its message. */
const FEATURES: Readonly<Record<string, readonly [name: string, number: number, ...body: string[]]>> = {
  cpp: [
    'Cpp',
    1000,
    enumeration('StringType', 'STRING_TYPE_UNKNOWN VIEW CORD STRING'),
    enumeration('RepeatedType', 'REPEATED_TYPE_UNKNOWN LEGACY PROXY'),
    optional(
      'bool legacy_closed_enum',
      'StringType string_type',
      'bool enum_name_uses_string_view',
      'RepeatedType repeated_type',
    ),
  ],
  java: [
    'Java',
    1001,
    enumeration('Utf8Validation', 'UTF8_VALIDATION_UNKNOWN DEFAULT VERIFY'),
    `message NestInFileClassFeature { ${enumeration('NestInFileClass', 'NEST_IN_FILE_CLASS_UNKNOWN NO YES LEGACY')} }`,
    optional(
      'bool legacy_closed_enum',
      'Utf8Validation utf8_validation',
      'bool large_enum',
      'bool use_old_outer_classname_default',
      'NestInFileClassFeature.NestInFileClass nest_in_file_class',
    ),
  ],
  go: [
    'Go',
    1002,
    enumeration('APILevel', 'API_LEVEL_UNSPECIFIED API_OPEN API_HYBRID API_OPAQUE'),
    enumeration(
      'StripEnumPrefix',
      'UNSPECIFIED KEEP GENERATE_BOTH STRIP'.replace(/\w+/g, 'STRIP_ENUM_PREFIX_$&'),
    ),
    `message OptimizeModeFeature { ${enumeration('OptimizeMode', 'OPTIMIZE_MODE_UNSPECIFIED SPEED CODE_SIZE')} }`,
    optional(
      'bool legacy_unmarshal_json_enum',
      'APILevel api_level',
      'StripEnumPrefix strip_enum_prefix',
      'OptimizeModeFeature.OptimizeMode optimize_mode',
    ),
  ],
  c_sharp: ['CSharp', 1004],
}

export function findFeaturesFile(path: string): string | null {
  const language = /^google\/protobuf\/(\w+)_features\.proto$/.exec(path)?.[1] ?? ''
  if (!Object.hasOwn(FEATURES, language)) return null
  const [name, number, ...body] = FEATURES[language]!
  return `syntax = "proto2"; package pb; ${imports('descriptor')} message ${name}Features { ${body.join(' ')} }
    extend google.protobuf.FeatureSet { optional ${name}Features ${name.toLowerCase()} = ${number}; }`
}

export function findBuiltInFile(path: string): string | null {
  // Also accept `confluent/types`, the directory that Confluent's Python package uses.
  const name = /^(.+\/.+)\.proto$/.exec(path.replace('confluent/types/', 'confluent/type/'))?.[1]
  const declarations = name === undefined ? undefined : FILES[name]
  if (declarations === undefined) return findFeaturesFile(path)
  return `syntax = "proto3"; package ${name!.split('/').slice(0, -1).join('.')}; ${declarations.join(' ')}`
}
