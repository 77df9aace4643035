/** Finds the route of an HTTP request. Every route must declare its authorization. */

export interface Route<Authorize, Handle> {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** A segment that starts with a colon is a parameter. */
  readonly path: string
  readonly authorize: Authorize
  readonly handle: Handle
}

export type RouteMatch<R> =
  /** The parameters are still percent-encoded. */
  | { readonly kind: 'found'; readonly route: R; readonly parameters: ReadonlyMap<string, string> }
  /** `allowed` is empty for an unknown path. */
  | { readonly kind: 'missing'; readonly allowed: readonly string[] }

export class RouteTable<R extends Route<unknown, unknown>> {
  readonly routes: readonly R[]
  readonly #routes: readonly { readonly route: R; readonly segments: readonly string[] }[]

  constructor(routes: readonly R[]) {
    this.routes = routes
    this.#routes = routes.map((route) => ({ route, segments: route.path.split('/') }))
  }

  /** HEAD matches the routes of GET. */
  match(method: string, path: string): RouteMatch<R> {
    const given = path.split('/')
    const candidates = this.#routes.filter(
      ({ segments }) =>
        segments.length === given.length &&
        segments.every((segment, index) =>
          segment.startsWith(':') ? given[index] !== '' : segment === given[index],
        ),
    )
    const found = candidates.find(({ route }) => route.method === (method === 'HEAD' ? 'GET' : method))
    if (found === undefined) return { kind: 'missing', allowed: candidates.map(({ route }) => route.method) }
    const parameters = found.segments.flatMap((segment, index) =>
      segment.startsWith(':') ? [[segment.slice(1), given[index]!] as const] : [],
    )
    return { kind: 'found', route: found.route, parameters: new Map(parameters) }
  }
}
