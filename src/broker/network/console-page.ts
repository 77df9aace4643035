/**
 * Serves the web console: one page and a fixed set of files. They hold no cluster data and need no credentials. The page
 * is an ordinary WebSocket client, so the broker has no console API to secure.
 */
import type { ReadConsoleFile } from '../../env/console-files.ts'
import type { HttpRequest, HttpResponse } from '../../env/index.ts'

/** The settings that the console page needs before it can connect. src/console/session/settings.ts reads them. */
export interface ConsoleSettings {
  readonly isReadOnly: boolean
  readonly webSocketPath: string
  /** False if the page was requested through a port forward or a proxy. */
  readonly isAdvertised: boolean
  /** Empty if the listener does not use SASL. */
  readonly mechanisms: readonly string[]
}

const SCRIPT = 'millrace-console.js'
const STYLES = 'millrace-console.css'
const ICON = 'millrace-console.svg'
const FONT = 'millrace-console.woff2'

const FILES = new Map(
  [
    { name: SCRIPT, type: 'text/javascript; charset=utf-8' },
    { name: STYLES, type: 'text/css; charset=utf-8' },
    { name: ICON, type: 'image/svg+xml' },
    { name: FONT, type: 'font/woff2' },
  ].map((file) => [`/console/${file.name}`, file]),
)

const POLICY = [
  "default-src 'none'",
  // The zstd decoder is WebAssembly, which it loads from a data: URL.
  "script-src 'self' 'wasm-unsafe-eval'",
  // Allow any WebSocket host: brokers may join while the page is open, and a content security policy cannot name an IPv6 address.
  'connect-src ws: wss: data:',
  "style-src 'self'",
  "font-src 'self'",
  "img-src 'self' data:",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

const HEADERS = {
  'content-security-policy': POLICY,
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  // Revalidated on every load, so that an upgrade takes effect at once.
  'cache-control': 'no-cache',
}

const NOT_BUILT: HttpResponse = {
  status: 404,
  headers: { 'content-type': 'text/plain; charset=utf-8' },
  body: 'Cannot serve the console: dist/console is missing from this installation. In a clone, run npm run build\n',
}

/** Resolves to null if the request is not for the console. */
export async function respondWithConsole(
  request: HttpRequest,
  settings: ConsoleSettings,
  readFile: ReadConsoleFile,
): Promise<HttpResponse | null> {
  if (request.method !== 'GET' && request.method !== 'HEAD') return null
  if (request.path === '/') {
    if ((await readFile(SCRIPT)) === null) return NOT_BUILT
    const headers = { ...HEADERS, 'content-type': 'text/html; charset=utf-8' }
    return { status: 200, headers, body: page(settings) }
  }
  const known = FILES.get(request.path)
  if (known === undefined) return null
  const file = await readFile(known.name)
  if (file === null) return NOT_BUILT
  const etag = `W/"${file.digest}"`
  const headers = { ...HEADERS, 'content-type': known.type, etag, vary: 'accept-encoding' }
  if (request.headers.get('if-none-match') === etag) return { status: 304, headers, body: '' }
  return /\bgzip\s*(,|$)/.test(request.headers.get('accept-encoding') ?? '')
    ? { status: 200, headers: { ...headers, 'content-encoding': 'gzip' }, body: file.gzipped }
    : { status: 200, headers, body: file.bytes }
}

/** Renders the console's HTML page. Its URLs are relative, so that a proxy can serve it under a path prefix. */
function page(settings: ConsoleSettings): string {
  return `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1">
    <meta name="color-scheme" content="light dark">
    <title>Millrace</title>
    <link rel="icon" href="console/${ICON}">
    <link rel="stylesheet" href="console/${STYLES}">
    <script type="module" src="console/${SCRIPT}"></script>
  </head>
  <body>
    <div id="console" data-settings="${encodeURIComponent(JSON.stringify(settings))}"></div>
    <noscript>The Millrace console needs JavaScript.</noscript>
  </body>
</html>
`
}
