/** Names in the comparison with Kafka, shared by its cases, its targets and its tables. A case is named `<system>: <what>`. */

export const VERSUS_WORKLOAD = 'versus-kafka'
const SEPARATOR = ': '

/** In the order of a table's columns. The baseline is an earlier build of Millrace. */
export const SYSTEM = {
  disk: 'Millrace disk',
  os: 'Millrace os',
  kafka: 'Kafka',
  kafkaFlush: 'Kafka flush.messages=1',
  rabbitmq: 'RabbitMQ Streams',
  skeleton: 'Skeleton',
  baselineDisk: 'Baseline disk',
  baselineOs: 'Baseline os',
} as const

export type SystemName = (typeof SYSTEM)[keyof typeof SYSTEM]

const partitionsOf = (count: number): string => (count === 1 ? '1 partition' : `${count} partitions`)

export const WHAT = {
  produce: (partitions: number): string => `produce, ${partitionsOf(partitions)}`,
  ack: (partitions: number): string => `ack at 2,000/s, ${partitionsOf(partitions)}`,
  smallAck: 'ack at 1,000/s, 100 B, WebSocket',
  consume: 'consume, 1 partition',
  consumeByLibrdkafka: 'consume with librdkafka, 1 partition',
} as const

export const caseName = (system: SystemName, what: string): string => `${system}${SEPARATOR}${what}`

export function splitName(name: string): { readonly system: string; readonly what: string } {
  const at = name.indexOf(SEPARATOR)
  return { system: name.slice(0, at), what: name.slice(at + SEPARATOR.length) }
}
