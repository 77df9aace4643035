/** The key store: keys, leases and locks, and the fences that its tokens put on topics. */
import { keyApis } from './key-apis.ts'
import { DESCRIBE_LOCK, KeyCoordination, keysTopicSpec } from './key-coordination.ts'
import { keyFamilies } from './key-metrics.ts'
import type { ChargedStateKind } from '../../broker/limits/state-accounts.ts'
import { TokenFences } from '../../broker/produce/token-fences.ts'
import type { ServicePorts } from '../../broker/service-ports.ts'
import type { ServiceDefinition } from '../../broker/service.ts'
import { outcomeOf } from '../../controller/operation.ts'
import type { KeyStore } from './state/key-store.ts'
import { describeTakenName, KEYS_TOPIC } from '../../metadata/topic-name.ts'
import { KEY_STORE_KEY_TYPE } from '../../protocol/key-limits.ts'
import type { KeyParts } from './parts.ts'

const KEYS_DENIED = outcomeOf('TOPIC_AUTHORIZATION_FAILED', 'Access to the key store is denied')

export const keyService: ServiceDefinition<
  KeyParts & Pick<ServicePorts, 'fences'>,
  unknown,
  keyof typeof keyApis
> = {
  apis: keyApis,
  calls: [DESCRIBE_LOCK],
  topic: keysTopicSpec,
  http: null,
  recovery: 'skips a range',
  create(env, node, recoveryCount) {
    const keys = new KeyCoordination(env, { ...node, recoveryCount })
    const keyKind = keysByUser(keys, node.config.keysBytesMax)
    return {
      parts: { keys, keyKind, fences: new TokenFences(env.clock, (name) => keys.describeLock(name)) },
      coordinator: {
        keyType: KEY_STORE_KEY_TYPE,
        name: 'key',
        topic: KEYS_TOPIC,
        ensureTopic: () => keys.ensureTopic(),
        find: () => keys.findCoordinator(),
        findDenial: (access) => (access.checkSomeKey('DESCRIBE') ? null : KEYS_DENIED),
        findObstacle: () =>
          keys.isEnabled
            ? null
            : outcomeOf('INVALID_REQUEST', `Cannot use the key store: ${describeTakenName(KEYS_TOPIC)}`),
      },
      stateKinds: [keyKind],
      metrics: () => keyFamilies(keys),
      apply: (delta) => keys.apply(delta),
      close: () => keys.close(),
    }
  },
}

function keysByUser(coordination: KeyCoordination, bytesMax: number): ChargedStateKind<string> {
  const store = (): KeyStore | null => {
    const shard = coordination.findShard()
    return typeof shard === 'string' ? null : shard.store
  }
  return {
    sizeOf: (user) => store()?.bytesByUser.get(user) ?? 0,
    keys: () => store()?.bytesByUser.keys() ?? [],
    isCrowded: () => (store()?.bytes ?? 0) > bytesMax * 0.75,
  }
}
