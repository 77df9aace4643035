/** Limits on the size of the metadata, so that no client can grow it beyond what every broker can keep in memory (faults.md X26). */

/** A partition's directory name has room for five digits after a topic name of 249 characters. */
export const PARTITIONS_PER_TOPIC_MAX = 10_000

/** The most partitions of all topics together. Each takes about 1 KiB for its image, log objects and file handles, so 100 MB per broker. */
export const PARTITIONS_TOTAL_MAX = 100_000

/**
 * The most replicas of one partition; twice as many are allowed during a reassignment. This keeps the largest possible change,
 * fencing a broker that holds a replica of every partition, within one batch of the metadata log (faults.md MQ-11).
 */
export const REPLICAS_PER_PARTITION_MAX = 10

/**
 * The most partitions that one request may create. They form one batch of the metadata log and take one event-loop turn, about
 * 100 ms (faults.md S5).
 */
export const PARTITIONS_PER_REQUEST_MAX = 10_000

/** The most partitions that the controller moves automatically in one decision. Further partitions wait for the next decision. */
export const PARTITIONS_PER_MOVE_MAX = 1000

/** The most topics, changes or resources in one request. It is far above what tools send, and takes less than a second to process. */
export const ITEMS_PER_REQUEST_MAX = 10_000

/** The longest host, rack or listener name in a broker's registration, in characters. Host names have at most 253. */
export const REGISTRATION_TEXT_LENGTH_MAX = 255

/** The most listeners, and the most supported features, in one registration. */
export const REGISTRATION_ITEMS_MAX = 64

/** The number of producer IDs that a broker gets at a time. A broker that stops wastes at most this many of the 2^53 IDs. */
export const PRODUCER_ID_BLOCK_COUNT = 1000

/** The most ACLs in the cluster, and separately the most entities with quotas. */
export const SECURITY_ENTRIES_MAX = 200_000

/**
 * The most characters in a resource name, principal, host or quota entity name. Such text always fits a string of a non-flexible
 * response.
 */
export const SECURITY_TEXT_LENGTH_MAX = 4096
