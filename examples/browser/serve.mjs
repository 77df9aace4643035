// Serves a chat page and Millrace's browser bundle. Start a broker, run this, and open the printed URL in two tabs.
// For another broker, append ?broker=ws://HOST:PORT to the URL.
//
//   node examples/browser/serve.mjs
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'

const bundle = new URL('.', import.meta.resolve('millrace/browser'))
const files = new Map([
  ['/', new URL('index.html', import.meta.url)],
  ['/chat.js', new URL('chat.js', import.meta.url)],
  ...readdirSync(bundle).map((name) => [`/millrace/${name}`, new URL(name, bundle)]),
])

const server = createServer((request, response) => {
  const [path] = request.url.split('?')
  if (!files.has(path)) return response.writeHead(404).end()
  response.writeHead(200, { 'content-type': path === '/' ? 'text/html' : 'text/javascript' })
  response.end(readFileSync(files.get(path)))
})
server.listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}/`))
