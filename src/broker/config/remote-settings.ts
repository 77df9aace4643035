/** Settings of tiered storage. Keys that Kafka has keep its names. */
import {
  booleanConfig,
  ConfigError,
  defineConfig,
  longConfig,
  type ConfigDefinition,
  type ConfigOf,
} from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSettings } from './given-setting.ts'

const URL_KEY = 'remote.log.storage.url'

function textConfig(
  name: string,
  documentation: string,
  allowed = 'text',
  pattern = /^/,
): ConfigDefinition<string> {
  return defineConfig(
    { name, fallback: '', update: 'read-only', documentation },
    'string',
    allowed,
    (text) => (text === '' || pattern.test(text) ? text : undefined),
  )
}

function numberConfig(
  name: string,
  min: number,
  fallback: string,
  documentation: string,
): ConfigDefinition<number> {
  return longConfig({ name, min, fallback, update: 'read-only', documentation })
}

export const remoteSettingsShape = {
  isRemoteStorageEnabled: booleanConfig({
    name: 'remote.log.storage.system.enable',
    fallback: 'false',
    update: 'read-only',
    documentation: 'Whether the cluster uses a bucket for tiered topics and restore points.',
  }),
  remoteUrl: textConfig(
    URL_KEY,
    'The bucket, the same on every broker. A single broker defaults to the directory remote-storage in its data directory.',
    's3://bucket/prefix or file:///directory',
    /^(s3:\/\/[^/@\s]+(\/\S*)?|file:\/\/\/.+)$/,
  ),
  remoteEndpoint: textConfig(
    'remote.log.storage.s3.endpoint',
    'The endpoint of an S3-compatible store. Default: AWS.',
    'an http:// or https:// URL without credentials',
    /^https?:\/\/[^/@\s]+(\/\S*)?$/,
  ),
  remoteRegion: textConfig('remote.log.storage.s3.region', 'The region. Default: that of the AWS SDK.'),
  remotePathStyle: textConfig(
    'remote.log.storage.s3.path.style',
    'Whether the bucket name is part of the path instead of the host name. Default: true with an endpoint.',
    'true or false',
    /^(true|false)$/i,
  ),
  remoteAccessKeyId: textConfig(
    'remote.log.storage.s3.access.key.id',
    'The access key. Default: the credential chain of the AWS SDK.',
  ),
  remoteSecretAccessKey: {
    ...textConfig('remote.log.storage.s3.secret.access.key', 'The secret of the access key.'),
    isSensitive: true,
  },
  remoteEncryption: textConfig(
    'remote.log.storage.s3.server.side.encryption',
    'Server-side encryption of new objects. Default: that of the bucket.',
    'AES256 or aws:kms',
    /^(AES256|aws:kms)$/,
  ),
  remoteKmsKeyId: textConfig('remote.log.storage.s3.kms.key.id', 'The key for aws:kms encryption.'),
  remoteTimeoutMs: numberConfig(
    'remote.log.storage.timeout.ms',
    100,
    '30000',
    'How long a request to the bucket may make no progress.',
  ),
  remoteUploadDelayMs: numberConfig(
    'remote.log.upload.max.delay.ms',
    100,
    '60000',
    'How long a committed record may wait for its upload, and the time between two restore points.',
  ),
  restorePointRetentionMs: numberConfig(
    'remote.log.restore.point.retention.ms',
    0,
    '86400000',
    'How long restore points, and the deleted records that they hold, stay in the bucket. Older ones are thinned. 0: only the newest two, which is the default without a URL.',
  ),
  remoteTaskIntervalMs: numberConfig(
    'remote.log.manager.task.interval.ms',
    1,
    '1000',
    'How often a leader looks for records to upload.',
  ),
  remoteCacheBytes: numberConfig(
    'remote.log.cache.bytes',
    0,
    '134217728',
    'Memory for records that were read from the bucket.',
  ),
  remoteFetchWaitMs: numberConfig(
    'remote.fetch.max.wait.ms',
    1,
    '500',
    'How long a fetch that has no other records waits for the bucket, even if its own limit is lower.',
  ),
  remoteListOffsetsMs: numberConfig(
    'remote.list.offsets.request.timeout.ms',
    1,
    '30000',
    'How long a lookup by time may search the bucket, unless the request has a timeout.',
  ),
} as const

export type RemoteSettings = ConfigOf<typeof remoteSettingsShape>

export function checkRemoteSettings(
  config: RemoteSettings & { readonly quorumVoters: readonly unknown[] },
  given: GivenSettings,
  report: ConfigReport,
): void {
  if (!config.isRemoteStorageEnabled) return
  const fail = (key: string, cause: string): void =>
    report.add(new ConfigError('CONFIG_INVALID', key, `Cannot use tiered storage: ${cause}`))
  const needsUrl = config.quorumVoters.length > 0 || given.has('remote.log.storage.manager.class.name')
  if (config.remoteUrl === '' && needsUrl)
    fail(
      URL_KEY,
      `${URL_KEY} is not set. Set it to s3://bucket/prefix, or to a file:///directory that all brokers share`,
    )
  const { remoteAccessKeyId: key, remoteSecretAccessKey: secret } = remoteSettingsShape
  if ((config.remoteAccessKeyId === '') !== (config.remoteSecretAccessKey === ''))
    fail(key.name, `set both ${key.name} and ${secret.name}, or neither`)
}
