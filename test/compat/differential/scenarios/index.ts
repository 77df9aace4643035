/**
 * A scenario is `{ name, apis, run(session), changesCluster? }`. It runs once for each version of its `apis`. With
 * `changesCluster` the routes take turns, because the scenario changes state that sessions share.
 */
import { classicGroupScenarios } from './classic-groups.ts'
import { clusterScenarios } from './cluster.ts'
import { configScenarios } from './configs.ts'
import { consumerGroupScenarios } from './consumer-groups.ts'
import { fetchScenarios } from './fetch.ts'
import { offsetScenarios } from './offsets.ts'
import { produceScenarios } from './produce.ts'
import { randomScenarios } from './random.ts'
import { shareGroupScenarios } from './share-groups.ts'
import { topicScenarios } from './topics.ts'
import { transactionScenarios } from './transactions.ts'

export const SCENARIOS = [
  ...clusterScenarios,
  ...topicScenarios,
  ...produceScenarios,
  ...fetchScenarios,
  ...configScenarios,
  ...offsetScenarios,
  ...classicGroupScenarios,
  ...consumerGroupScenarios,
  ...shareGroupScenarios,
  ...transactionScenarios,
  ...randomScenarios,
]
