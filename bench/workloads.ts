/** All workloads, in the order in which they run. */
import { limits } from './limits/limits.ts'
import type { Workload } from './workload.ts'
import { balance } from './workloads/balance.ts'
import { clients } from './workloads/clients.ts'
import { clusterEndToEnd } from './workloads/cluster-end-to-end.ts'
import { clusterIdle, clusterStartup } from './workloads/cluster-life.ts'
import { clusterConsume, clusterProduce, clusterRequests } from './workloads/cluster-throughput.ts'
import { compression } from './workloads/compression.ts'
import { consumeCold, consumeTail } from './workloads/consume.ts'
import { endToEnd } from './workloads/end-to-end.ts'
import { failOver } from './workloads/fail-over.ts'
import { gateway } from './workloads/gateway.ts'
import { resumingPages } from './workloads/resuming-pages.ts'
import { groups } from './workloads/groups.ts'
import { jobs } from './workloads/jobs.ts'
import { keys } from './workloads/keys.ts'
import { memory } from './workloads/memory.ts'
import { mirror } from './workloads/mirror.ts'
import { open } from './workloads/open.ts'
import { produce } from './workloads/produce.ts'
import { queues } from './workloads/queues.ts'
import { requests } from './workloads/requests.ts'
import { schemas } from './workloads/schemas.ts'
import { security } from './workloads/security.ts'
import { startup } from './workloads/startup.ts'
import { tiered } from './workloads/tiered.ts'
import { transactions } from './workloads/transactions.ts'

export const workloads: readonly Workload[] = [
  limits,
  produce,
  compression,
  requests,
  consumeTail,
  consumeCold,
  endToEnd,
  startup,
  memory,
  security,
  open,
  clusterProduce,
  clusterConsume,
  clusterRequests,
  clusterEndToEnd,
  failOver,
  balance,
  clusterStartup,
  clusterIdle,
  transactions,
  queues,
  jobs,
  keys,
  schemas,
  tiered,
  groups,
  clients,
  mirror,
  gateway,
  resumingPages,
]
