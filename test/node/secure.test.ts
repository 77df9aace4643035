/** The `secure` option of the embedded broker and cluster, and TLS between nodes. */
import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import { flagsOf } from '../../src/broker/config/broker-config.ts'
import { createAuthority, issueCertificate } from '../../src/env/node/tls/local-ca.ts'
import { startBroker as startNode } from '../../src/index.ts'
import { webSocketSocketFactory } from '../../src/kafkajs.ts'
import { Cluster, startBroker } from '../../src/testing.ts'
import { reservePorts } from '../support/free-ports.ts'

it.each([
  ['broker', () => startBroker({ secure: true })],
  ['cluster', () => Cluster.start({ secure: true })],
])('a secured %s serves the admin in-process and over wss, and checks passwords', async (_, start) => {
  await using server = await start()
  const { ca, username, password } = server.security
  await using client = server.client()
  await client.admin().createTopics([{ name: 'events' }])
  await using wrong = server.client({ sasl: { mechanism: 'PLAIN', username, password: 'wrong' } })
  await expect(wrong.connect()).rejects.toThrow(/password/)
  const admin = new Kafka({
    brokers: server.bootstrap.split(','),
    socketFactory: webSocketSocketFactory({ tls: { ca } }),
    sasl: { mechanism: 'plain', username, password },
    logLevel: logLevel.NOTHING,
  }).admin()
  await admin.connect()
  await expect.poll(() => admin.listTopics(), { timeout: 30_000 }).toContain('events')
  await admin.disconnect()
})

it('X30: a node with a certificate of another CA cannot connect in either direction, despite the secret', async () => {
  const authorities = [await createAuthority(), await createAuthority()]
  const ports = await reservePorts(2)
  const stop = new AbortController()
  const logs = ['', '']
  const starts = authorities.map(async (authority, node) => {
    const { cert, key } = await issueCertificate(authority, 'CN=node', { hosts: ['127.0.0.1'] })
    const flags = flagsOf({
      'node.id': node,
      'cluster.id': 'fvPibgB87sRG_-gyOD6VAQ',
      'cluster.secret': 'the same on both nodes',
      'controller.quorum.voters': ports.map((port, id) => `${id}@127.0.0.1:${port}`).join(),
      listeners: `SSL://127.0.0.1:${ports[node]}`,
      'ssl.keystore.key': key,
      'ssl.keystore.certificate.chain': cert,
      'ssl.truststore.certificates': authorities[0]!.cert,
      'ssl.client.auth': 'required',
      'authorizer.class.name': '',
    })
    return startNode({
      flags,
      ephemeral: true,
      signal: stop.signal,
      logTo: (line) => (logs[node] += `${line}\n`),
    })
  })
  try {
    for (const event of ['peer.connect_failed', 'tls.handshake_failed'])
      await expect.poll(() => logs[0], { timeout: 30_000 }).toMatch(new RegExp(`trusted CA.*${event}`))
    expect(logs.join()).not.toContain('peer.connected')
  } finally {
    stop.abort()
    await Promise.allSettled(starts)
  }
})
