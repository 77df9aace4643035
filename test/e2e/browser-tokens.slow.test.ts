/** A page in Chromium connects over wss:// with tokens from its application server. */
import { createHash, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, it, onTestFinished } from 'vitest'
import { createToken } from '../../src/index.ts'
import { createTestSecurity } from '../../src/node/test-security.ts'
import { startBroker } from '../../src/testing.ts'
import { clientOf, credentials } from '../broker/authentication/support.ts'
import { openPage } from '../support/browser-page.ts'
import { chromium, skipUnless } from '../support/programs.ts'

const program = chromium()

skipUnless(program)('a page with a scoped token', () => {
  it('keeps its position while it refreshes the token, and stays within the scope', async () => {
    const { security, settings } = await createTestSecurity({
      'websocket.origins': 'http://127.0.0.1:*',
      'connections.max.reauth.ms': 2500,
    })
    const broker = await startBroker({ settings })
    onTestFinished(() => broker.close())
    const scram = credentials('SCRAM-SHA-512', security.username, security.password)
    await clientOf(broker.url, scram)
      .admin()
      .createTopics(['chat', 'private'].map((name) => ({ name, partitions: 1 })))

    const application = createServer(async (_, response) => {
      const token = await createToken({
        secret: security.tokenSecret,
        user: security.username,
        topics: ['chat'],
        groups: [{ prefix: 'page-' }],
        operations: ['READ', 'WRITE'],
      })
      response.writeHead(200, { 'access-control-allow-origin': '*' }).end(token)
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void application.close())
    await once(application, 'listening')
    const tokenUrl = `http://127.0.0.1:${application.address().port}`

    const publicKey = new X509Certificate(settings['ssl.keystore.certificate.chain']).publicKey.export({
      type: 'spki',
      format: 'der',
    })
    const { report } = await openPage({
      command: program.command,
      trustedKeyHash: createHash('sha256').update(publicKey).digest('base64'),
      policy: `default-src 'none'; script-src 'self'; connect-src wss://${broker.bootstrap} ${tokenUrl}`,
      script: `
        import { Client } from '/bundle/millrace.js'
        import { done } from '/report.js'
        const bootstrap = 'wss://${broker.bootstrap}'
        let tokens = 0
        const token = async () => {
          tokens++
          return (await fetch('${tokenUrl}')).text()
        }
        const client = new Client({ bootstrap, sasl: { mechanism: 'OAUTHBEARER', token } })
        const producer = client.producer()
        const offsets = []
        await producer.send({ topic: 'chat', value: 'ping' })
        for await (const { offset } of client.consumer({ group: 'page-1', topics: ['chat'], from: 'beginning' })) {
          offsets.push(offset)
          const renewals = tokens - client.stats().connections.opened
          if (renewals >= 6 && offsets.length > 5) break
          await new Promise((resolve) => setTimeout(resolve, 100))
          await producer.send({ topic: 'chat', value: 'ping' })
        }
        const codeOf = (promise) => promise.then(() => 'ok', (error) => error.code)
        done({
          offsets,
          topic: await codeOf(producer.send({ topic: 'private', value: 'x' })),
          group: await codeOf(client.consumer({ group: 'other', topics: ['chat'] })[Symbol.asyncIterator]().next()),
          anonymous: await codeOf(new Client({ bootstrap }).connect()),
          scram: await codeOf(new Client({ bootstrap, sasl: ${JSON.stringify(scram)} }).connect()),
          plaintext: await new Client({ bootstrap: 'ws://${broker.bootstrap}', tls: true }).connect().catch(String),
        })`,
    })
    const { value, violations } = await report
    expect(value).toEqual({
      offsets: value.offsets?.map((_, index) => index),
      topic: 'TOPIC_AUTHORIZATION_FAILED',
      group: 'GROUP_AUTHORIZATION_FAILED',
      anonymous: 'SASL_AUTHENTICATION_FAILED',
      scram: 'ok',
      plaintext: expect.stringContaining('use a wss:// address'),
    })
    expect(violations).toEqual([])
  })
})
