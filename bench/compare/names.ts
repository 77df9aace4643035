/** The names of a comparison. A case is named `<system>: <what>`. */

export const SUITES = ['kafka', 'neighbours'] as const
export type SuiteName = (typeof SUITES)[number]

/** The `workload` of each suite's results. */
export const SUITE_WORKLOADS: Readonly<Record<SuiteName, string>> = {
  kafka: 'versus-kafka',
  neighbours: 'neighbours',
}

/** The `workload` of the sustained comparison, which has a table of its own. */
export const SUSTAINED_WORKLOAD = 'sustained'

/** The `workload` of the paired comparison of builds. */
export const PAIRED_WORKLOAD = 'paired'

/** The metric for the work that a busy neighbour got done. */
export const NEIGHBOUR_RATE = 'neighbour rate'

export const SEPARATOR = ': '

/** The baseline is another build of Millrace. `disk` syncs before it acknowledges; `os` and Kafka's default do not. */
export const SYSTEM = {
  disk: 'Millrace disk',
  os: 'Millrace os',
  again: 'Millrace again',
  floor: 'Floor',
  rabbitmq: 'RabbitMQ Streams',
  diskAlone: 'Disk alone',
  kafka: 'Kafka',
  kafkaFlush: 'Kafka flush.messages=1',
  baselineDisk: 'Baseline disk',
  baselineOs: 'Baseline os',
} as const

export type SystemName = (typeof SYSTEM)[keyof typeof SYSTEM]

/**
 * The systems by the names that `--entrants` takes, in the order of their turns. The two clusters of this build are farthest apart, so
 * that their ratio does not understate the noise.
 */
export const ENTRANTS: Readonly<Record<string, SystemName>> = {
  millrace: SYSTEM.disk,
  kafka: SYSTEM.kafka,
  'kafka-flush': SYSTEM.kafkaFlush,
  rabbitmq: SYSTEM.rabbitmq,
  again: SYSTEM.again,
}

export const isBaseline = (system: string): boolean =>
  system === SYSTEM.baselineDisk || system === SYSTEM.baselineOs

export const caseName = (system: string, what: string): string => `${system}${SEPARATOR}${what}`

export function splitName(name: string): { readonly system: string; readonly what: string } {
  const at = name.indexOf(SEPARATOR)
  return { system: name.slice(0, at), what: name.slice(at + SEPARATOR.length) }
}
