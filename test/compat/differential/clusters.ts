/** The two clusters under comparison: three brokers each, with the same settings. */
import { setTimeout as pause } from 'node:timers/promises'
import { errorCode } from '../../../src/protocol/errors.ts'
import { ClusterProcesses } from '../../support/cluster-processes.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { startKafka } from '../kafka/kafka.ts'
import { Session } from './session.ts'

/** Broker 3 of each cluster stops before anything is used. */
export const IS_ONE_DOWN = process.env['DIFFERENTIAL_ONE_DOWN'] !== undefined
/** The live ones. */
export const NODES = IS_ONE_DOWN ? [1, 2] : [1, 2, 3]

const SETTINGS = {
  'auto.create.topics.enable': 'true',
  'auto.leader.rebalance.enable': 'false',
  'default.replication.factor': '3',
  'min.insync.replicas': '1',
  'num.partitions': '1',
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'transaction.state.log.min.isr': '1',
  'group.initial.rebalance.delay.ms': '0',
  // Nothing may happen merely because time passes, however busy the machine is.
  'log.retention.check.interval.ms': '86400000',
  'broker.session.timeout.ms': '60000',
  'controller.quorum.fetch.timeout.ms': '20000',
  'replica.lag.time.max.ms': '60000',
  'group.consumer.session.timeout.ms': '600000',
  'group.consumer.max.session.timeout.ms': '600000',
  'group.share.session.timeout.ms': '600000',
  'group.share.max.session.timeout.ms': '600000',
  'group.share.min.record.lock.duration.ms': '1000',
  'group.share.max.record.lock.duration.ms': '600000',
}

/** These remove delays, some of which would make responses depend on timing. */
const KAFKA_SETTINGS = {
  'controller.quorum.append.linger.ms': '0',
  'group.coordinator.append.linger.ms': '0',
  'group.consumer.assignment.interval.ms': '0',
  'group.consumer.assignor.offload.enable': 'false',
  'group.share.assignor.offload.enable': 'false',
  'share.coordinator.append.linger.ms': '0',
  'log.initial.task.delay.ms': '86400000',
  'replica.fetch.backoff.ms': '20',
  'replica.fetch.wait.max.ms': '100',
}

export async function startReference() {
  const { bootstrap, stopNode } = await startKafka({
    brokers: 3,
    settings: { ...SETTINGS, ...KAFKA_SETTINGS },
  })
  if (IS_ONE_DOWN) await stopNode(3)
  const { cluster, session } = await prepare(bootstrap)
  const { name } = await session.createTopic('marker')
  const resource = { resourceType: 2, resourceName: name }
  let marker = 0

  async function publishMarker() {
    const value = ++marker
    const configs = [{ name: 'retention.bytes', value: String(value) }]
    await session.send('IncrementalAlterConfigs', { resources: [{ ...resource, configs }] })
    const request = { resources: [{ ...resource, configurationKeys: ['retention.bytes'] }] }
    for (const node of NODES) {
      const read = async () =>
        (await session.send('DescribeConfigs', request, { node })).results[0].configs[0]?.value
      while (!(Number(await read()) >= value)) await pause(2)
    }
  }

  // Kafka responds before brokers apply a change, and a broker shows new metadata before it has acted on it. A broker that
  // shows the second marker has finished with everything up to the first.
  async function awaitMetadata() {
    await publishMarker()
    await publishMarker()
  }
  return { ...cluster, awaitMetadata }
}

/** Millrace responds to a change, other than a reassignment, only after every live broker has applied it. */
export async function startMillrace() {
  const processes = await ClusterProcesses.start({
    directory: temporaryDirectory('differential'),
    settings: SETTINGS,
  })
  if (IS_ONE_DOWN) await processes.broker(3).stop()
  const { cluster } = await prepare(processes.bootstrap)
  return { ...cluster, processes }
}

/** Finds the controller and waits for everything that a cluster initializes on first use. */
async function prepare(addresses) {
  const bootstrap = addresses.slice(0, NODES.length)
  const cluster = { bootstrap, controllerId: 1, awaitMetadata: () => Promise.resolve() }
  const session = new Session(cluster, 'controller')
  const succeeded = ({ errorCode }) => errorCode === 0
  const coordinatorKeys = ['a', 'b', 'c'] // one for each partition of an internal topic
  for (const node of NODES)
    await session.poll('Metadata', {}, { node }, ({ brokers }) => brokers.length === NODES.length)
  for (const node of NODES) {
    await session.poll('InitProducerId', { transactionalId: null }, { node }, succeeded)
    const found = await session.poll('FindCoordinator', { coordinatorKeys }, { node }, ({ coordinators }) =>
      coordinators.every(succeeded),
    )
    for (const { key, nodeId } of found.coordinators)
      await session.poll('OffsetFetch', { groups: [{ groupId: key }] }, { node: nodeId }, ({ groups }) =>
        succeeded(groups[0]),
      )
  }
  for (const node of NODES) {
    const found = await session.poll(
      'FindCoordinator',
      { keyType: 1, coordinatorKeys },
      { node },
      ({ coordinators }) => coordinators.every(succeeded),
    )
    for (const { key, nodeId } of found.coordinators)
      await session.poll(
        'DescribeTransactions',
        { transactionalIds: [key] },
        { node: nodeId },
        ({ transactionStates: [state] }) => state.errorCode === errorCode('TRANSACTIONAL_ID_NOT_FOUND'),
      )
  }
  const quorum = await session.send('DescribeQuorum', {
    topics: [{ topicName: '__cluster_metadata', partitions: [{}] }],
  })
  cluster.controllerId = quorum.topics[0].partitions[0].leaderId
  return { cluster, session }
}
