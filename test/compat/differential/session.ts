/** One run of a scenario against one cluster over one route: sends the requests and records the responses. */
import { apis } from '../../../src/protocol/apis.ts'
import { until } from '../../support/cluster-processes.ts'
import { connect, exchange } from './wire.ts'

/**
 * How requests reach Millrace. The first two use TCP and send a request for a leader or coordinator to that broker;
 * they differ in the broker that gets all other requests. `websocket` always picks a broker that must forward.
 */
export const ROUTES = ['controller', 'non-controller', 'websocket']

/** The broker that leads the partitions of `createTopic` by default. */
export const LEADER = 1
export const TIMEOUT_MS = 60_000
export const UNKNOWN_ID = 'AQIDBAUGBwgJCgsMDQ4PEA'
/** Matches the names that `Session.name` returns. */
export const SESSION_PREFIX = /^s\d{5}-/

const CHANGES_METADATA = /^(Create|DeleteTopics|Alter|IncrementalAlter|ElectLeaders|UpdateFeatures)/

let sessionCount = 0

export class Session {
  /** `{ label, api, version, response }` of each compared request. */
  steps = []
  prefix = `s${String(++sessionCount).padStart(5, '0')}-`
  /** Stable names for the IDs that the cluster generated. */
  aliases = new Map()
  #cluster
  #route
  #versions
  #idleConnections = new Map()
  #connections = []
  #mayBeStale = false

  /** @param versions - By API. The default is the newest version. */
  constructor(cluster, route, versions = {}) {
    this.#cluster = cluster
    this.#route = route
    this.#versions = versions
  }

  /** A topic or group name that no other session uses. */
  name(name) {
    return this.prefix + name
  }

  version(api) {
    return this.#versions[api] ?? apis[api].versions.last
  }

  /**
   * Sends a request whose response must be the same from both clusters.
   *
   * @param options - `node`: the broker that must handle it. `direct`: connect to that broker even on the WebSocket route.
   *   `tcp`: also use TCP, which never forwards. `version`. `ignore`: fields that Kafka itself does not determine.
   */
  async compare(label, api, body, options = {}) {
    const { version = this.version(api), ignore = [] } = options
    // Recorded in the order of sending, since responses to concurrent requests arrive in any order.
    const step = { label, api, version, ignore }
    this.steps.push(step)
    step.response = await this.send(api, body, { ...options, version })
    return step.response
  }

  /** Sends a request, by default in its newest version, without comparing the response. */
  async send(api, body, options = {}) {
    if (CHANGES_METADATA.test(api)) this.#mayBeStale = true
    else if (this.#mayBeStale) await this.awaitMetadata()
    const url = this.#urlFor(options)
    if (!this.#idleConnections.has(url)) this.#idleConnections.set(url, [])
    const idle = this.#idleConnections.get(url)
    let client = idle.pop()
    if (client === undefined || client.isClosed) this.#connections.push((client = await connect(url)))
    const response = await exchange(client, api, options.version ?? apis[api].versions.last, body)
    idle.push(client)
    this.#learnIds(api, response)
    return response
  }

  /** Repeats a request, without comparing, until the response satisfies `isDone`. */
  async poll(api, body, options, isDone) {
    let response
    const attempt = async () => isDone((response = await this.send(api, body, options)))
    await until(`${api} satisfies ${isDone}`, attempt, TIMEOUT_MS)
    return response
  }

  /** Resolves when every broker has applied the metadata changes made so far. */
  async awaitMetadata() {
    await this.#cluster.awaitMetadata()
    this.#mayBeStale = false
  }

  /** @returns The topic's name and ID under the field names of all APIs, to be spread into a request. */
  async createTopic(shortName, { partitions = 1, replicas = [LEADER], configs = {} } = {}) {
    const name = this.name(shortName)
    const topic = {
      name,
      numPartitions: -1,
      replicationFactor: -1,
      assignments: Array.from({ length: partitions }, (_, partitionIndex) => ({
        partitionIndex,
        brokerIds: replicas,
      })),
      configs: configList(configs),
    }
    const [created] = (await this.send('CreateTopics', { topics: [topic] })).topics
    if (created.errorCode !== 0) throw new Error(`Cannot create topic ${shortName}: ${created.errorMessage}`)
    return { name, topic: name, topicId: created.topicId }
  }

  get unknownTopic() {
    return { name: this.name('unknown'), topic: this.name('unknown'), topicId: UNKNOWN_ID }
  }

  /** @returns `{ groupId, node }`, which also serves as the options of a request to the coordinator. */
  async group(shortName) {
    const groupId = shortName === '' ? '' : this.name(shortName)
    const { coordinators } = await this.send('FindCoordinator', { coordinatorKeys: [groupId] })
    return { groupId, node: coordinators[0].nodeId > 0 ? coordinators[0].nodeId : LEADER }
  }

  /** Deletes the session's topics and closes its connections. */
  async close() {
    const all = await this.send('Metadata', { topics: null })
    const topics = all.topics.filter(({ name }) => name.startsWith(this.prefix)).map(({ name }) => ({ name }))
    if (topics.length > 0) await this.send('DeleteTopics', { topics, timeoutMs: TIMEOUT_MS })
    for (const client of this.#connections) client.close()
  }

  #urlFor({ node, tcp = false, direct = tcp }) {
    const { bootstrap, controllerId } = this.#cluster
    const isWebSocket = this.#route === 'websocket' && !tcp
    const isDetour = node === undefined ? this.#route !== 'controller' : isWebSocket && !direct
    const index = ((node ?? controllerId) - 1 + (isDetour ? 1 : 0)) % bootstrap.length
    return `${isWebSocket ? 'ws' : 'tcp'}://${bootstrap[index]}`
  }

  #learnIds(api, response) {
    if (api === 'CreateTopics' || api === 'Metadata') {
      for (const { name, topicId, errorCode } of response.topics ?? [])
        if (errorCode === 0 && !/^A+$/.test(topicId)) this.aliases.set(topicId, `${name}#id`)
    }
    if (response.memberId?.length > 20) this.#alias('member', response.memberId)
    if (response.producerId >= 0) this.#alias('producer', response.producerId)
  }

  #alias(kind, id) {
    if (this.aliases.has(id)) return
    const count = [...this.aliases.values()].filter((alias) => alias.startsWith(kind)).length
    this.aliases.set(id, `${kind}#${count + 1}`)
  }
}

export function configList(configs) {
  return Object.entries(configs).map(([name, value]) => ({
    name,
    value: value === null ? null : String(value),
  }))
}
