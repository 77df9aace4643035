/** The services of every node. They start in this order, and close in reverse order. */
import { cutService } from '../services/cuts/service.ts'
import { gatewayService } from '../services/gateway/service.ts'
import { groupService } from '../services/groups/service.ts'
import { keyService } from '../services/keys/service.ts'
import { queueService } from '../services/queues/service.ts'
import { registryService } from '../services/registry/service.ts'
import { scrubService } from '../services/scrub/service.ts'
import { tieredService } from '../services/tiered/service.ts'
import { transactionService } from '../services/transactions/service.ts'
import { serviceList, type ServiceSet } from './service-list.ts'
import { mirrorService } from '../services/mirrors/service.ts'
import { retentionService } from '../services/retention/service.ts'
import { deduplicationService } from '../services/deduplication/service.ts'

export const SERVICES: ServiceSet = serviceList()
  .with(retentionService)
  .with(groupService)
  .with(queueService)
  .with(registryService)
  .with(transactionService)
  .with(cutService)
  .with(keyService)
  .with(tieredService)
  .with(deduplicationService)
  .with(scrubService)
  .with(mirrorService)
  .with(gatewayService)
  .complete()
