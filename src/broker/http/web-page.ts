/**
 * Recognizes HTTP requests that come from web pages. A listener that requires logins does not let such requests use a password
 * that the browser remembers, or change schemas.
 */
import type { HttpRequest } from '../../env/index.ts'

/**
 * Whether a request comes from a web page. A browser always sends `Origin` with a write, but may omit it from a read. So weaker
 * signs such as `User-Agent` or `Accept-Language`, which PowerShell and Deno send too, count only for reads and for requests with
 * a `Referer`.
 */
export function isFromPage({ method, headers, isFromForeignPage }: HttpRequest): boolean {
  if (headers.has('origin') || headers.has('sec-fetch-site')) return true
  return isFromForeignPage === true && (method === 'GET' || method === 'HEAD' || headers.has('referer'))
}
