/** Mutants of rolling upgrades: feature levels, version negotiation and readiness. */
import type { PlantedBug } from '../planted-bug.ts'

export const UPGRADE_BUGS: readonly PlantedBug[] = [
  {
    id: 'upgrade-checks-no-node',
    file: 'src/controller/features.ts',
    find: 'if (blockers.length === 0) return null',
    replace: 'if (blockers.length >= 0) return null',
    what: 'a level is finalized whatever the nodes support',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/feature-levels.test.ts',
        name: 'racing a rollback and a controller failure',
      },
    },
  },
  {
    id: 'upgrade-ignores-stopped-brokers',
    file: 'src/controller/features.ts',
    find: 'check(broker.id, broker.features)',
    replace: 'if (!broker.isFenced) check(broker.id, broker.features)',
    what: 'only running brokers must support a new level',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/feature-levels.test.ts',
        name: 'is rejected while a stopped broker is old',
      },
    },
  },
  {
    id: 'upgrade-ignores-voters',
    file: 'src/controller/features.ts',
    find: 'else if (!image.brokers.has(nodeId))',
    replace: 'else if (nodeId < 0)',
    what: 'an unreachable voter that is not a broker is assumed to support a new level',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/feature-levels.test.ts',
        name: 'is rejected while a voter that is not a broker',
      },
    },
  },
  {
    id: 'feature-level-lowered',
    file: 'src/controller/features.ts',
    find: 'if (level < current)',
    replace: 'if (level < 0)',
    what: 'a finalized level can be lowered',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: { file: 'test/sim/scenarios/controller/feature-levels.test.ts', name: 'cannot be undone' },
    },
  },
  {
    id: 'new-cluster-ignores-old-voters',
    file: 'src/controller/features.ts',
    find: 'featureLevel: initialLevel(name, nodes)',
    replace: 'featureLevel: initialLevel(name, [])',
    what: 'a new cluster starts at a level that one of its voters does not support',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/feature-levels.test.ts',
        name: 'starts at the level of its oldest voter',
      },
    },
  },
  {
    id: 'new-voters-layout-before-finalizing',
    file: 'src/broker/cluster/feature-support.ts',
    find: 'finalized === 0 && isNewLog',
    replace: 'isNewLog',
    what: 'a new format is written once every node is upgraded, which prevents a rollback',
    breaks: ['M12'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/controller/feature-levels.test.ts',
        name: 'writes no new format before it succeeds',
      },
    },
  },
  {
    id: 'peer-versions-kept-after-reconnect',
    file: 'src/rpc/peer-channel.ts',
    find: 'this.#versions = new PeerVersions',
    replace: 'this.#versions ??= new PeerVersions',
    what: 'a peer that was rolled back is sent versions that it no longer serves',
    breaks: ['S3'],
    scenarios: [],
    catcher: { test: { file: 'test/rpc/peer-versions.test.ts', name: 'negotiates again after a reconnect' } },
  },
  {
    id: 'ready-without-replicating',
    file: 'src/broker/partitions/replication-links.ts',
    find: 'if (partition.isr.includes(this.#nodeId)) continue',
    replace: 'if (partition.isr.length > 0) continue',
    what: 'a follower that cannot fetch is ready, so a rolling restart stops the next replica',
    breaks: ['S3'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/broker/readiness.test.ts',
        name: 'reaches the controller but not its leader',
      },
    },
  },
  {
    id: 'dead-leader-makes-followers-unready',
    file: 'src/broker/partitions/replication-links.ts',
    find: 'if (partition.isr.includes(this.#nodeId)) continue',
    replace: '',
    what: 'one crash takes every broker out of the load balancer',
    breaks: ['S3'],
    scenarios: [],
    catcher: { test: { file: 'test/sim/scenarios/broker/readiness.test.ts', name: 'followers stay ready' } },
  },
]
