/** Properties files, environment variables and Kafka's broker keys. */
import { describe, expect, it } from 'vitest'
import { explainBrokerConfig, flagsOf, loadBrokerConfig } from '../../../src/broker/config/broker-config.ts'
import { peerAddresses } from '../../../src/broker/config/cluster-config.ts'
import { formatListenerSpec } from '../../../src/broker/config/listener-spec.ts'

const load = (text, sources = {}) =>
  loadBrokerConfig({ file: { path: 'f', text }, environment: new Map([['HOME', '/home/u']]), ...sources })
const loadVariables = (variables, sources = {}) =>
  loadBrokerConfig({ environment: new Map(Object.entries(variables)), ...sources })

describe('properties files', () => {
  it.each([
    ['num.partitions: 3', '3'],
    ['num.partitions\t3', '3'],
    ['\ufeff\u00a0num.partitions\u00a0= 3 ', '3'],
    ['# comment\rnum.partitions=3\r', '3'],
    ['# comment\\\nnum.partitions=3', '3'],
    ['num.parti\\\r\n  tions="3" # three', '3'],
    ['log.cleanup.policy=compact,\\\n  delete', 'compact,delete'],
    ['log.cleanup.policy=compact\\,delete', 'compact,delete'],
    ['log.retention.ms=7d # a week', '604800000'],
    ['log.segment.bytes=64MiB', '67108864'],
    ['broker.rack=z\\u00fcrich', 'zürich'],
    ['log.dir=C\\:\\\\kafka\\\\data', 'C:\\kafka\\data'],
    ['log.dir=/var/\\\n  data', '/var/data'],
    ['log.dir=./d # data', './d'],
    ['log.dir=./d \\#1', './d #1'],
    ['log.dir="./q #1"', './q #1'],
    ['log.dirs=~/data,', '/home/u/data'],
  ])('reads %j', (text, value) => expect([...load(text).given.values()]).toEqual([value]))

  it.each([
    ['log.dir', 'C:\\temp\\new'],
    ['log.dir', 'C:\\users\\data\\'],
    ['log.dir', '\\\\server\\share'],
    ['log.dir', '/a,b#c=d'],
    ['broker.rack', '"a" # b'],
    ['cluster.secret', '"01234\\\\56789\\:abc" # def'],
    ['cluster.secret', '0123456789abcdef\\'],
  ])('keeps the literal meaning of %s=%s', (key, value) => {
    expect(Object.fromEntries(load(`${key}=${value}\nnode.id=7`).given)).toEqual({
      [key]: value,
      'node.id': '7',
    })
  })

  it.each([
    ['broker.rack="a"', 'includes its quotes'],
    ['log.dir=$HOME/d', 'Cannot expand'],
    ['log.dir=./d # data', 'followed by a comment'],
    ['queued.max.request.bytes=-1', 'using the default, 67108864'],
  ])('warns about %j', (text, warning) =>
    expect(load(text).warnings).toEqual([expect.stringContaining(warning)]),
  )

  it('reports every error with its source', () => {
    const flags = flagsOf({ 'log.roll.hours': 0 })
    expect(() => load('oops\nnode.id=\\\n x\nnum.partition=1\nlisteners=OUT://a:1', { flags })).toThrow(
      /f:1: .*\n.*f:2\)\n.*f:4\)\n.*f:5\)\n.*setting log.roll.hours\)$/,
    )
  })
})

describe('Kafka’s keys', () => {
  const node = 'listeners=CONTROLLER://:9093,PLAINTEXT://:9092\ncontroller.listener.names=CONTROLLER\n'

  it('opens the controller listener only in a cluster, and advertises the host name', () => {
    const standalone = load(`${node}controller.quorum.bootstrap.servers=localhost:9093`, { hostName: 'h' })
    expect(standalone.listeners.map(formatListenerSpec)).toEqual(['PLAINTEXT=any://0.0.0.0:9092'])
    expect(standalone.advertisedListeners.map(formatListenerSpec)).toEqual(['PLAINTEXT=any://h:9092'])
    expect(load(`${node}controller.quorum.voters=1@h:9093`).listeners.map(formatListenerSpec)).toEqual([
      'PLAINTEXT=any://0.0.0.0:9092',
      'CONTROLLER=http://0.0.0.0:9093',
    ])
  })

  it('resolves aliases by source first', () => {
    expect(load('log.dirs=a\nlog.dir=b\nbroker.id=4')).toMatchObject({ dataDirectory: 'a', nodeId: 4 })
    expect(load('log.dirs=a\nbroker.id=-1', { flags: flagsOf({ 'log.dir': 'c' }) })).toMatchObject({
      dataDirectory: 'c',
      nodeId: 1,
    })
  })

  it('reaches peers on the inter-broker listener and the WebSocket path first', () => {
    const config = load('listeners=a=any://h:1,b=any://h:2\ninter.broker.listener.name=b\nwebsocket.path=/k')
    expect(peerAddresses(2, config, { quorum: [], registered: config.listeners })[0]).toBe('ws://h:2/k')
  })

  it.each([
    ['listeners=PLAINTEXT://:1\nlistener.security.protocol.map=PLAINTEXT:SSL', 'has no certificate'],
    ['listeners=OUT://:1', 'has no security protocol'],
    ['listener.security.protocol.map=ANI:SSL', 'listener any has no security protocol'],
    ['advertised.listeners=SSL://a:1', 'no listener named SSL'],
    ['authorizer.class.name=x.Y', 'StandardAuthorizer'],
    ['security.inter.broker.protocol=SSL\ncontroller.quorum.voters=2@a:1', 'no listener matches'],
    ['listener.name.out.ssl.client.auth=yes', 'none or requested or required'],
    ['principal.builder.class=x.Y', 'would not be enforced'],
    ['listener.name.out.max.connections=5', 'single listener'],
    ['create.topic.policy.class.name=x.Y', 'would not be enforced'],
    ['log.cleaner.enable=false', 'cannot be disabled'],
    ['log.dirs=a,b', '2 directories'],
    ['broker.id=1\nnode.id=2', 'differs from node.id'],
    ['process.roles=controller', 'dedicated controllers'],
    ['process.roles=broker', 'must list other nodes'],
    ['zookeeper.connect=z:2181\nbroker.id=2', 'would not join'],
    [`${node}controller.quorum.bootstrap.servers=other:9093`, 'Set controller.quorum.voters'],
    ['max.connections.per.ip=0', 'no client could connect'],
    ['sasl.bootstrap.users=admin\u200b="secret-of-admin" # the admin', 'U+200B'],
    ['sasl.jaas.config=PlainLoginModule required user_admin\u200b="secret-of-admin";', 'U+200B'],
    ['super.users=User:a\u{e0067}', 'write it as \\udb40\\udc67'],
    ['super.users=User:admin\u200b', 'U+200B'],
    ['sasl.bootstrap.users=admin\u200b="secret-of-admin"', 'U+200B'],
  ])('rejects %j', (text, cause) => expect(() => load(text)).toThrow(cause))

  it('names inert keys and never shows their values', () => {
    const text = 'delegation.token.secret.key=hunter2\nnum.io.threads=4'
    const { warnings, given } = load(text)
    expect(warnings).toEqual([expect.stringMatching(/delegation.token.secret.key, num.io.threads$/)])
    expect(JSON.stringify([[...given], explainBrokerConfig({ file: { path: 'f', text } })])).not.toContain(
      'hunter2',
    )
  })
})

describe('environment variables', () => {
  it('ignores Kubernetes service links silently, and other unrelated variables with a warning', () => {
    const { given, warnings } = loadVariables({
      MILLRACE_PORT: 'tcp://127.0.0.1:9092',
      MILLRACE_0_SERVICE_HOST: '127.0.0.1',
      MILLRACE_SSL_SERVICE_PORT_KAFKA: '9092',
      MILLRACE_PORT_9092_TCP_ADDR: '127.0.0.1',
      MILLRACE_NODE_IP: '127.0.0.1',
      KAFKA_BROKERS: 'a:1',
    })
    expect(given.size).toBe(0)
    expect(warnings).toEqual(['Ignoring MILLRACE_NODE_IP: there is no setting node.ip'])
  })

  it('applies KAFKA_* only when enabled, below MILLRACE_*', () => {
    const clusterId = 'a'.repeat(22)
    const variables = {
      MILLRACE_NODE_ID: '3',
      KAFKA_BROKER_ID: '2',
      KAFKA_CFG_NUM_PARTITIONS: '6',
      KAFKA_HEAP_OPTS: '-Xmx1g',
      CLUSTER_ID: clusterId,
    }
    expect(loadVariables(variables)).toMatchObject({
      numPartitions: 1,
      clusterId: '',
      warnings: [expect.stringContaining('--kafka-env')],
    })
    expect(loadVariables(variables, { kafkaEnvironment: true })).toMatchObject({
      nodeId: 3,
      numPartitions: 6,
      clusterId,
      warnings: [],
    })
  })
})
