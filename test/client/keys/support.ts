/** What the tests of keys and locks share. */
import { SimCluster } from '../../sim/support/sim-cluster.ts'

export { KEYS_TOPIC } from '../../../src/metadata/topic-name.ts'

export async function start(settings = {}, Cluster = SimCluster) {
  const cluster = await Cluster.start({ settings })
  return {
    cluster,
    run: (goal) => cluster.run(goal),
    client: (name, options = {}) => cluster.client(name, { requestTimeoutMs: 10_000, ...options }),
  }
}

/** An array that grows with what the iterable yields. */
export function collect(iterable) {
  const items = []
  void (async () => {
    for await (const item of iterable) items.push(item)
  })()
  return items
}

/** Work for a lock that lasts until `leave`. */
export function gate() {
  const state = { lock: null }
  const left = new Promise((resolve) => (state.leave = resolve))
  state.enter = (lock) => ((state.lock = lock), left)
  return state
}

export const peersOf = (cluster, host) =>
  cluster.hosts.filter((each) => each !== host).map(({ name }) => name)
