/** A simulated cluster with a fast scrub, and access to the segment files of one partition. */
import { DIRECTORY, SimCluster } from './sim-cluster.ts'

export const TOPIC = 'orders'
export const LOG = `${DIRECTORY}/${TOPIC}-0`
export const SCRUB_SETTINGS = {
  'leader.imbalance.check.interval.seconds': '300',
  'log.segment.bytes': '2048',
  'log.tail.cache.bytes': '1024',
  'log.scrub.interval.ms': '200',
  'log.flush.offset.checkpoint.interval.ms': '500',
}

/** The topic gets `count` batches of one record, about 11 to a segment. */
export async function scrubWorld({
  seed = 'scrub',
  replicas = [1, 2, 3],
  configs = {},
  settings = {},
  count = 40,
  keyOf = (index) => `key-${index}`,
} = {}) {
  const cluster = await SimCluster.start({ seed, settings: { ...SCRUB_SETTINGS, ...settings } })
  await cluster.createTopic(TOPIC, {
    assignments: [replicas],
    configs: { 'min.insync.replicas': '1', ...configs },
  })
  const client = cluster.client('writer')
  const producer = client.producer()
  const send = (record) => cluster.run(producer.send({ topic: TOPIC, ...record }))
  for (let index = 0; index < count; index++)
    await send({ key: keyOf(index), value: String(index).padStart(100, '.') })
  return { cluster, admin: client.admin(), send }
}

export function segmentsOf(host) {
  const names = [...(host.node.disk.find(LOG)?.live.keys() ?? [])]
  return names
    .filter((name) => name.endsWith('.log'))
    .sort()
    .map((name) => `${LOG}/${name}`)
}

/** All segments, joined, as hex. */
export function bytesOf(host) {
  return Buffer.concat(segmentsOf(host).map((path) => host.node.disk.contents(path))).toString('hex')
}

/** The hosts that logged an event, once for each time. */
export function logged(cluster, event) {
  return cluster.said.filter(({ fields }) => fields['event'] === event).map(({ node }) => node)
}

export function metric(host, name) {
  return Number(new RegExp(`^millrace_scrub_${name} (\\d+)$`, 'm').exec(host.broker.metrics())[1])
}

/** Waits for a pass that starts after this call. */
export async function nextPass(cluster, host) {
  const passes = () => logged(cluster, 'scrub.pass_finished').filter((name) => name === host.name).length
  const target = passes() + 2
  await cluster.run(() => passes() >= target)
}
