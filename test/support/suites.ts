/**
 * Selects the test files that are slow tests although their names do not say so. They need nothing but Node, so the job `nodes`
 * runs them on every supported version, beside the quick tests. A file belongs here when it takes more than about three seconds
 * of processor time: `npm test` must stay under four minutes on two cores.
 */

/** The scenarios that `npm test` runs. All others are slow tests. */
export const QUICK_SCENARIOS: readonly string[] = [
  'test/sim/scenarios/authentication.test.ts',
  'test/sim/scenarios/broker-disk-faults.test.ts',
  'test/sim/scenarios/cut.test.ts',
  'test/sim/scenarios/deduplication.test.ts',
  'test/sim/scenarios/early-failover.test.ts',
  'test/sim/scenarios/internal-configs.test.ts',
  'test/sim/scenarios/schema-registry.test.ts',
  'test/sim/scenarios/scrub.test.ts',
  'test/sim/scenarios/share-delivery.test.ts',
  'test/sim/scenarios/share-groups.test.ts',
  'test/sim/scenarios/share-jobs.test.ts',
]

/** The long files of the other folders. */
export const LONG_RUNNING: readonly string[] = [
  'test/authentication/new-token.test.ts',
  'test/authentication/passwords.test.ts',
  'test/authorization/model.test.ts',
  'test/authorization/quotas.test.ts',
  'test/broker/handlers/fetch-buffers.test.ts',
  'test/broker/kafka-behaviours.test.ts',
  'test/cli/apply.test.ts',
  'test/cli/backup/backup.test.ts',
  'test/cli/backup/live-target.test.ts',
  'test/cli/keys.test.ts',
  'test/cli/mirror/state.test.ts',
  'test/client/admin/admin-groups.test.ts',
  'test/client/cluster/stale-metadata.test.ts',
  'test/client/group/service-loops.test.ts',
  'test/client/keys/send-options.test.ts',
  'test/client/keys/shutdown.test.ts',
  'test/client/keys/tokens-and-ttls.test.ts',
  'test/client/keys/watches.test.ts',
  'test/client/producer/exactly-once.test.ts',
  'test/client/table-growth.test.ts',
  'test/controller/raft.test.ts',
  'test/coordinator/groups/assignors/uniform.test.ts',
  'test/coordinator/groups/group-shard.test.ts',
  'test/coordinator/share/delays.test.ts',
  'test/e2e/gateway.test.ts',
  'test/limits/shares.test.ts',
  'test/log/cleanup/spilled-keys.test.ts',
  'test/log/disk-faults.test.ts',
  'test/log/journal/padding.test.ts',
  'test/log/manager/many-logs-faults.test.ts',
  'test/log/read/concurrent-reads.test.ts',
  'test/log/recovery/synced-loss.test.ts',
  'test/log/truncation.test.ts',
  'test/mirror/positions.test.ts',
  'test/node/kafkajs-migration.test.ts',
  'test/package/ci-run.test.ts',
  'test/protocol/messages.test.ts',
  'test/raft/raft-quorum-scenarios.test.ts',
  'test/schemas/exactness.test.ts',
  'test/schemas/properties.test.ts',
]
