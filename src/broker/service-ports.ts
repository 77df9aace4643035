/** The interfaces through which the node calls its services. The data plane reaches services only through these. */
import type { TopicConfig } from '../metadata/topic-config.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { RecordsJob, RecordsResult } from '../records/produced-records.ts'
import type { Partition } from '../replication/partition.ts'
import type { RemotePort } from '../replication/remote-part.ts'
import type { BucketService } from './cluster/local-controller.ts'
import type { TransactionsPort } from './produce/partition-verifier.ts'
import type { TokenFences } from './produce/token-fences.ts'
import type { RetentionParts } from './retention-port.ts'
import type { DeduplicationPort } from './produce/deduplication-port.ts'
import type { JobNamesPort } from './produce/job-names-port.ts'

type Validated = RecordsResult | Promise<RecordsResult>

export interface ServicePorts extends RetentionParts {
  readonly transactions: TransactionsPort
  readonly fences: TokenFences
  readonly deduplication: DeduplicationPort
  readonly jobNames: JobNamesPort
  readonly schemaValidation: {
    run(
      topic: string,
      config: TopicConfig,
      job: RecordsJob,
      validator: { validate(job: RecordsJob): Validated },
    ): Validated
  }
  readonly remote: BucketService & {
    readonly port: RemotePort
    onRemoteLogChanged(partition: Partition): void
    deleteRecordsBefore(partition: Partition, offset: number): Promise<ErrorName | null>
    statusOf(partition: Partition): object | null
    describeBucket(): ResponseOf<'DescribeLogDirs'>['bucket']
  }
  /** Finds the topics among `names` that must not get more partitions, each with the reason. */
  readonly findFixedTopics: (names: readonly string[]) => Promise<ReadonlyMap<string, string>>
  /** The partitions whose high watermarks a scrape needs for the lag of groups. */
  readonly laggedPartitions: () => Iterable<{ readonly topic: string; readonly partition: number }>
}
