/** One broker with the HTTP gateway and the topic `t`, and requests to it over real sockets. */
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { Client, createToken, startBroker } from '../../src/index.ts'
import { until } from './cluster-processes.ts'
import { EventLog } from './event-log.ts'

const ALL_TOPICS = { 'http.gateway.post.topics': '*', 'http.gateway.stream.topics': '*' }
export const secret = 's'.repeat(40)
export const ADMIN = { mechanism: 'PLAIN', username: 'admin', password: 'a long enough password' }
export const BASIC = { authorization: `Basic ${btoa(`admin:${ADMIN.password}`)}` }
export const SECURE = {
  'listener.security.protocol.map': 'any:SASL_PLAINTEXT',
  'authorizer.class.name': '',
  'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
  'sasl.bootstrap.users': `admin="${ADMIN.password}"`,
  'sasl.token.secrets': secret,
}
export const V2 = { 'content-type': 'application/vnd.kafka.json.v2+json' }
export const BINARY = { 'content-type': 'application/vnd.kafka.binary.v2+json' }
export const tokenOf = (options = {}) => createToken({ secret, user: 'web', topics: ['t'], ...options })
export const bearer = (token) => ({ authorization: `Bearer ${token}` })

export async function start(settings = {}, topic = {}, lists = ALL_TOPICS) {
  const logs = []
  const broker = await startBroker({
    ephemeral: true,
    logLevel: 'debug',
    logTo: (line) => logs.push(line),
    flags: flagsOf({
      listeners: 'any://127.0.0.1:0',
      'http.gateway.enable': true,
      ...lists,
      ...settings,
    }),
  })
  onTestFinished(() => broker.close())
  const bootstrap = `127.0.0.1:${broker.listeners[0].port}`
  const connect = (sasl) => {
    const client = new Client({ bootstrap, sasl })
    onTestFinished(() => client.close())
    return client
  }
  const client = connect('sasl.token.secrets' in settings ? ADMIN : undefined)
  const admin = client.admin()
  await admin.createTopics([{ name: 't', partitions: 1, ...topic }])
  const url = `http://${bootstrap}`
  const call = async (path, method, headers, body) =>
    (await once(request(url + path, { method, headers, agent: false }).end(body), 'response'))[0]
  return {
    ...{ url, client, admin, connect, logs, call },
    async post(path, body, headers = {}) {
      const response = await call(
        path,
        'POST',
        { 'content-type': 'application/json', ...headers },
        typeof body === 'string' ? body : JSON.stringify(body),
      )
      return { status: response.statusCode, ...JSON.parse(await text(response)) }
    },
    async open(path, headers = {}) {
      const response = await call(path, 'GET', { accept: 'text/event-stream', ...headers })
      const page = new EventLog()
      response.setEncoding('utf8').on('data', (chunk) => page.push(chunk))
      const take = (count, type = 'message') =>
        until(type, () => page.of(type).length >= count).then(() => page.of(type))
      return Object.assign(page, { status: response.statusCode, response, take })
    },
  }
}
