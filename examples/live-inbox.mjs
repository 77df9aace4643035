// A page that shows one user's messages as they arrive. Run `node live-inbox.mjs`, open the page, and run the printed command.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { Client, createToken } from 'millrace'
import { startBroker } from 'millrace/testing'

const secret = randomUUID()
const password = randomUUID()
const { bootstrap } = await startBroker({
  settings: {
    'http.gateway.enable': true,
    'listener.security.protocol.map': 'any:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
    'sasl.bootstrap.users': `shop="${password}"`,
    'sasl.token.secrets': secret,
  },
})
const client = new Client({ bootstrap, sasl: { mechanism: 'PLAIN', username: 'shop', password } })
await client.admin().createTopics([{ name: 'inbox', partitions: 3 }])
await client.close()

const helper = readFileSync(new URL(import.meta.resolve('millrace/events')))
const page = `<!doctype html>
<title>Inbox</title>
<h1>Inbox</h1>
<ul></ul>
<script type="module">
  import { follow } from '/events.js'

  await follow('http://${bootstrap}/topics/inbox/events?from=beginning', {
    async token() {
      const response = await fetch('/token')
      if (!response.ok) throw new Error('HTTP ' + response.status)
      return response.text()
    },
    onRecord({ value }) {
      document.querySelector('ul').appendChild(document.createElement('li')).textContent = JSON.parse(value).text
    },
    onReset: () => (document.querySelector('h1').textContent = 'Inbox (some messages are missing)'),
  })
</script>`

const server = createServer(async ({ url }, response) => {
  // A real application takes the key from its session.
  if (url === '/token')
    response.end(await createToken({ secret, user: 'web', topics: ['inbox'], keys: ['ada'] }))
  else if (url === '/events.js') response.writeHead(200, { 'content-type': 'text/javascript' }).end(helper)
  else response.writeHead(200, { 'content-type': 'text/html' }).end(page)
})
server.listen(0, '127.0.0.1', () => {
  console.log(`http://127.0.0.1:${server.address().port}`)
  console.log(
    `curl -u shop:${password} '${bootstrap}/topics/inbox?key=ada' -H 'Content-Type: application/json' -d '{"text":"Shipped"}'`,
  )
})
