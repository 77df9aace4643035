/** The intended differences between the last release and this checkout. Each quotes its line in CHANGELOG.md. */
import type { Correction } from './differences.ts'

export const SERDE_CORRECTIONS: readonly Correction[] = [
  {
    covers: /^json \| absent \| refused/,
    note: 'A value that is `undefined` or absent now fails the send',
  },
  {
    covers: /^json \| (nested )?(64-bit integer|mixed numbers) \| read otherwise/,
    note: 'Expect a bigint from `json()`',
  },
  {
    covers: /^(json|JSON [^|]*) \| (nested )?(NaN|infinity|bytes|built-in) \| refused/,
    note: 'Convert `NaN`, `Infinity`, invalid dates, errors and typed arrays',
  },
  {
    covers: /^(json|JSON [^|]*) \| (nested )?getters \| refused \| value (\{ v: )?Getters/,
    note: 'Give a class that has only getters a `toJSON` method',
  },
]

export const TYPE_CORRECTIONS: readonly Correction[] = [
  {
    covers: /^read ClientErrorCode: Type '"CLIENT_CLUSTER_TOO_OLD"'/,
    note: 'the new code `CLIENT_CLUSTER_TOO_OLD`',
  },
  {
    covers: /^read BrokerError\.code: Type '"BROKER_RUNTIME_TOO_OLD"'/,
    note: 'with the new code `BROKER_RUNTIME_TOO_OLD`',
  },
  {
    covers: /^read TokenOptions\.(topics|groups|transactionalIds):/,
    note: 'Handle both forms where you read `TokenOptions`',
  },
  {
    covers: /^import \w+: .* no exported member '(SendableRecord|ForwardedRecord|ClientArguments)'/,
    note: 'Replace `SendableRecord` and `ForwardedRecord` with `ProducerRecord`, and `ClientArguments<Options>` with `Options`',
  },
  {
    covers: /^read (HeadersInput|SaslOptions|TestClientOptions\.sasl):/,
    note: 'Handle both forms where you read a `HeadersInput` or `SaslOptions`',
  },
  {
    covers: /^call (Keys\.watch|Transaction\.send(All)?): Expected 0 type arguments/,
    note: 'Pass no type argument to `keys.watch`',
  },
  {
    covers: /^implement Keys\.watch: Property 'ready' is missing/,
    note: 'A test double of `watch` needs `ready`',
  },
  {
    covers: /^(construct ProducerRecord|read ProducerRecord\.value):/,
    note: '`ProducerRecord` requires `value`',
  },
  { covers: /^construct BucketRestoreResult:/, note: 'Add `pointId` to a `BucketRestoreResult`' },
  { covers: /^construct BrokerConfig:/, note: 'Get a `BrokerConfig` from `loadBrokerConfig`' },
  {
    covers: /^construct (QueueRecord|RunningJob): Property 'isLastAttempt'/,
    note: 'Add `isLastAttempt` to a `QueueRecord`',
  },
  { covers: /^read SchemaExport\.isForeign:/, note: 'drop `isForeign` from a `SchemaExport`' },
  {
    covers:
      /^import index: .* no exported member 'BrokerView'|^\w+ (BrokerOptions\.(features|observer)|ClusterBroker\.adapt)\b/,
    note: "Use an admin client or `metrics()` instead of a broker's internals",
  },
  {
    covers:
      /^import browser: .* no exported member (named )?'(([cC]onsumer|[pP]roducer|Transaction)Config|rackOf|checkStart|(SHARED|CONSUMER)_OPTIONS)'|^implement (rackOf|checkStart|(Consumer|Producer)Config\.\w+):/,
    note: 'Import no internal types from `millrace/browser`',
  },
  {
    covers: /^(call decodeRequest|implement encode(Request|Response)|read (ApiKey|ApiName|RequestFrame)):/,
    note: 'Add a default case where you switch over the APIs of `millrace/protocol`',
  },
]

export const COMMAND_CORRECTIONS: readonly Correction[] = [
  {
    covers: /cluster features \.json\.millrace\.version\.minLevel: 1 became 9$/,
    note: 'Brokers serve only at feature level 9 or 10',
  },
  {
    covers: /queue delete jobs --yes \.code: 0 became 1$/,
    note: '`queue delete` without `--with-data`, `group delete` and the console refuse while there are any',
  },
]
