/** Simulated clusters with SASL and an authorizer, and raw connections that have logged in. */
import { expect } from 'vitest'
import { apis } from '../../../src/protocol/apis.ts'
import { errorByCode } from '../../../src/protocol/errors.ts'
import { Operation, PatternType, Permission, ResourceType } from '../../../src/security/acl.ts'
import { batch } from '../../compat/differential/batches.ts'
import { forVersion } from '../../compat/differential/wire.ts'
import { GatewayCluster } from '../../sim/support/gateway.ts'

export const PASSWORD = 'correct-horse'
export const AUTHORIZER = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:admin',
}

export const jaasFor = (users) =>
  `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="${PASSWORD}" ` +
  `${['admin', ...users].map((user) => `user_${user}="${PASSWORD}"`).join(' ')};`

export const saslSettings = (users) => ({
  'listener.security.protocol.map': 'ANY:SASL_PLAINTEXT',
  'listener.name.any.plain.sasl.jaas.config': jaasFor(users),
})

export const saslOf = (username) => ({ mechanism: 'PLAIN', username, password: PASSWORD })

/** From text such as `READ TOPIC orders`, `ALL GROUP app-*` (a prefix) or `!WRITE TOPIC *` (a denial). */
export function acl(user, text, host = '*') {
  const [operation, type, name = 'kafka-cluster'] = text.replace('!', '').split(' ')
  const isPrefix = name.length > 1 && name.endsWith('*')
  return {
    resourceType: ResourceType[type],
    resourceName: isPrefix ? name.slice(0, -1) : name,
    resourcePatternType: isPrefix ? PatternType.PREFIXED : PatternType.LITERAL,
    principal: `User:${user}`,
    host,
    operation: Operation[operation],
    permissionType: text.startsWith('!') ? Permission.DENY : Permission.ALLOW,
  }
}

export const EVERY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}

/** @returns `call(api, body, version)`, which defaults to the newest version and fills in omitted fields. */
export async function logIn(raw, { user, token }, run = (promise) => promise) {
  const call = (api, body = {}, version = apis[api].versions.last) =>
    run(raw.call(api, version, forVersion(apis[api].request.shape, version, body)))
  await call('SaslHandshake', { mechanism: token ? 'OAUTHBEARER' : 'PLAIN' })
  const authBytes = Buffer.from(token ? `n,,\x01auth=Bearer ${token}\x01\x01` : `\0${user}\0${PASSWORD}`)
  expect((await call('SaslAuthenticate', { authBytes })).errorCode).toBe(0)
  return Object.assign(call, { raw })
}

export async function startSecured({ users = ['alice', 'bob'], settings = {}, ...options } = {}) {
  const cluster = await GatewayCluster.start({
    ...options,
    settings: {
      ...AUTHORIZER,
      ...saslSettings(users),
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      ...settings,
    },
  })
  await cluster.untilWhole()
  const connect = async (user, id = 1, transport = 'tcp', machine = 'raw') => {
    const host = cluster.host(id)
    const raw = await (transport === 'tcp'
      ? cluster.rawClient(host, machine)
      : cluster.webSocket(host, machine))
    return logIn(raw, { user }, (promise) => cluster.run(promise))
  }
  const admin = await connect('admin')
  return {
    cluster,
    connect,
    admin,
    async grant(user, ...texts) {
      expect(
        errorsOf(await admin('CreateAcls', { creations: texts.map((text) => acl(user, text)) })),
      ).toEqual([])
    },
    logged: (event) => cluster.said.map(({ fields }) => fields).filter((fields) => fields.event === event),
  }
}

/** @returns Topic ids by name. Each topic has one partition. */
export async function createTopics(admin, names, brokerIds = [1]) {
  const assignments = [{ partitionIndex: 0, brokerIds }]
  const configs = [{ name: 'min.insync.replicas', value: '1' }]
  const topics = names.map((name) => ({
    name,
    numPartitions: -1,
    replicationFactor: -1,
    assignments,
    configs,
  }))
  const response = await admin('CreateTopics', { topics })
  return Object.fromEntries(response.topics.map(({ name, topicId }) => [name, topicId]))
}

/** The names of all errors anywhere in a response. */
export function errorsOf(value) {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return []
  return [
    ...(value.errorCode ? [errorByCode(value.errorCode).name] : []),
    ...Object.values(value).flatMap(errorsOf),
  ]
}

export const recordsOf = (bytes = 5, options = {}) =>
  batch([{ value: 'x'.repeat(bytes), timestamp: -1 }], options)

export function produceBody(names, records = recordsOf()) {
  return {
    acks: -1,
    timeoutMs: 10_000,
    topicData: names.map((name) => ({ name, partitionData: [{ index: 0, records }] })),
  }
}

export const produce = (call, names, records, more = {}) =>
  call('Produce', { ...produceBody(names, records), ...more }, 12)

export function fetchFrom(call, names, more = {}, fetchOffset = 0) {
  const topics = names.map((topic) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1e6 }],
  }))
  return call('Fetch', { topics, ...more }, 12)
}

export const fetchedBytes = ({ responses }) =>
  responses
    .flatMap(({ partitions }) => partitions)
    .reduce((sum, { records }) => sum + (records?.length ?? 0), 0)
