/**
 * The page's address, as `#/topics/orders/records?from=oldest`. It is in the fragment, so names and filters never reach a
 * proxy's log, and the broker serves only one page.
 */
import { useMemo, useSyncExternalStore } from 'react'

export interface Route {
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

export function hrefOf(
  path: readonly (string | number)[],
  query: Readonly<Record<string, string>> = {},
): string {
  const search = new URLSearchParams(query).toString()
  return `#/${path.map(encodeURIComponent).join('/')}${search === '' ? '' : `?${search}`}`
}

export function navigate(...path: readonly string[]): void {
  location.hash = hrefOf(path)
}

export function useRoute(): Route {
  const hash = useSyncExternalStore(subscribe, () => location.hash)
  return useMemo(() => parseRoute(hash), [hash])
}

/** Like `useState`, but stores the value as a query parameter of the page's address, so that it is part of deep links. */
export function useParameter(name: string): [string, (value: string) => void] {
  return [useRoute().query.get(name) ?? '', (value) => setParameters({ [name]: value })]
}

/** An empty value removes the parameter. Adds no history entry. */
export function setParameters(changes: Readonly<Record<string, string>>): void {
  const { path, query } = parseRoute(location.hash)
  const entries = Object.entries({ ...Object.fromEntries(query), ...changes })
  history.replaceState(
    null,
    '',
    hrefOf(path, Object.fromEntries(entries.filter(([, value]) => value !== ''))),
  )
  dispatchEvent(new Event('hashchange'))
}

function parseRoute(hash: string): Route {
  const [, path = '', search = ''] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash) ?? []
  return { path: path.split('/').map(decode), query: new URLSearchParams(search) }
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment // A typed address may contain a bare percent sign.
  }
}

function subscribe(onChange: () => void): () => void {
  addEventListener('hashchange', onChange)
  return () => removeEventListener('hashchange', onChange)
}
