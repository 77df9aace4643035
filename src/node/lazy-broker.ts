/**
 * The broker's public entry points. They load the broker's code on first use, because it is three times the size of the client,
 * and most programs that import `millrace` start no broker.
 */
import type { Broker as RealBroker, BrokerOptions } from '../server/broker.ts'
import type { Env } from '../env/index.ts'
import { brokerClass } from './broker-class.ts'
import type { StartBrokerOptions } from './start-broker.ts'

/**
 * Starts a broker; resolves when it accepts requests.
 *
 * @throws {ClientError} `CLIENT_BAD_ARGUMENT`, for an unknown option.
 * @throws {BrokerError} if the cluster rejects the broker, or the cluster settings are incomplete.
 * @throws {ConfigError} if a setting is unknown or not allowed; the message says which, and where it came from.
 * @throws {LogError | FileError} if the data directory is in use, of another cluster or node, damaged, or not readable.
 * @throws {NetworkError} if a listener cannot be opened.
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<Broker> {
  const loaded = await import('./start-broker.ts')
  return loaded.startBroker(options)
}

/** A running broker. Get one from `startBroker`. */
export type Broker = RealBroker

const unloaded = {
  name: 'Broker',
  prototype: {},
  async start(env: Env, options: BrokerOptions): Promise<Broker> {
    await import('./start-broker.ts')
    return brokerClass.loaded!.start(env, options)
  },
}

/** The class of running brokers. It forwards every property to the real class once that is loaded, so `instanceof` works. */
export const Broker = new Proxy(() => undefined, {
  get: (target, key): unknown =>
    Reflect.get(brokerClass.loaded ?? (key in unloaded ? unloaded : target), key),
}) as unknown as typeof RealBroker
