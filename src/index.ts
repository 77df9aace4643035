/**
 * Millrace on Node: the client, and brokers in this process.
 *
 * `millrace/testing` starts brokers for tests, `millrace/browser` is the client for browsers, `millrace/client` is the client for
 * a custom environment, and `millrace/protocol` has the protocol messages.
 */
export { Client } from './node/client.ts'
export type { NodeClientOptions } from './node/client.ts'
export { BackupClient } from './client/backup/backup-client.ts'
export type { RestoredRange, StoredCredential } from './client/backup/backup-client.ts'
export type { BatchChunk } from './client/backup/read-batches.ts'
export type { Cut, CutRange, CutSources } from './client/backup/take-cut.ts'
export type { DroppedTransaction } from './records/dropped-transactions.ts'
export { loadKeystores } from './node/lazy-keystores.ts'
export { createToken } from './node/create-token.ts'
export type { TokenOptions } from './node/create-token.ts'
export type { TokenOperation } from './security/token-format.ts'
export { Broker, startBroker } from './node/lazy-broker.ts'
export type { StartBrokerOptions } from './node/start-broker.ts'
export { prepareLocalSecurity } from './node/local-security.ts'
export type { LocalSecurity } from './node/local-security.ts'
export { BrokerError } from './broker/broker-error.ts'
export { explainBrokerConfig, loadBrokerConfig } from './broker/config/broker-config.ts'
export type { BrokerConfig, ConfigSources, ExplainedSetting } from './broker/config/broker-config.ts'
export { ConfigError } from './metadata/config-table.ts'
export { FileError, NetworkError } from './env/index.ts'
export { silentLogger } from './env/index.ts'
export { LogError } from './log/log-error.ts'
export type { DumpedBatch } from './log/inspect/dump.ts'
export type { SalvagedItem, SalvageRange } from './log/inspect/salvage.ts'
export type { VerifiedDirectory, VerifiedLog, VerifyFault } from './log/inspect/verify.ts'
export {
  describeAttributes,
  dumpSegmentFile,
  readBatchRecords,
  salvageBatches,
  verifyDataDirectory,
} from './node/inspect.ts'
export type { BatchAttributes } from './node/inspect.ts'
export { verifyBucket } from './node/verify-bucket.ts'
export type { BucketReport, VerifiedCopy, VerifyBucketOptions } from './node/verify-bucket.ts'
export { recoverMetadataQuorum } from './node/recover-quorum.ts'
export type { PartitionAtRisk, QuorumRecoveryPlan } from './broker/cluster/quorum-recovery.ts'
export type { BrokerOptions } from './server/broker.ts'
export type {
  ListenerSecurity,
  ListenerSpec,
  SecurityProtocol,
  BoundListener,
} from './broker/config/listener-spec.ts'
export type { QuorumVoter } from './broker/config/quorum-voters.ts'
export type { ClientAddress } from './broker/config/client-addresses.ts'
export type { FileErrorCode, NetworkErrorCode } from './env/index.ts'
export type { LogFormat, LogLevel } from './env/node/index.ts'
export type { LogErrorCode } from './log/log-error.ts'
export type { ConfigEntries } from './metadata/config-table.ts'
export type { BatchHeader } from './records/batch-header.ts'
export type { RecordView } from './records/record-reader.ts'

// Everything but `Client`, which this module defines for its platform.
export * from './client.ts'
