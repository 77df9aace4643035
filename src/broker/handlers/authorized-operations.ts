/**
 * The operations that exist for a topic, a group and the cluster (KIP-430), as bits indexed by operation code. Handlers report
 * all of them; authorization rules remove those that a client lacks.
 */
const READ = 1 << 3
const WRITE = 1 << 4
const CREATE = 1 << 5
const DELETE = 1 << 6
const ALTER = 1 << 7
const DESCRIBE = 1 << 8
const CLUSTER_ACTION = 1 << 9
const DESCRIBE_CONFIGS = 1 << 10
const ALTER_CONFIGS = 1 << 11
const IDEMPOTENT_WRITE = 1 << 12

const CONFIGS = DESCRIBE_CONFIGS | ALTER_CONFIGS
export const TOPIC_OPERATIONS = READ | WRITE | CREATE | DELETE | ALTER | DESCRIBE | CONFIGS
export const GROUP_OPERATIONS = READ | DELETE | DESCRIBE | CONFIGS
export const CLUSTER_OPERATIONS = CREATE | ALTER | DESCRIBE | CLUSTER_ACTION | CONFIGS | IDEMPOTENT_WRITE
