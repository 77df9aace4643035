/** Deletes a queue that has no unfinished jobs, and keeps its topics and settings. The command offers this; the client's API does not. */
import { alterQueue, UnsupportedQueueError } from '../client/admin/alter-queue.ts'
import type { Client } from '../client/client.ts'
import { requestsOf } from './cluster-queries.ts'

/** @returns Whether a new queue of the name starts where this one ended. On Kafka, the group is deleted whatever it holds. */
export async function deleteIdleQueue(
  client: Client,
  groupId: string,
  validateOnly: boolean,
): Promise<boolean> {
  const attempted = `Cannot delete queue '${groupId}'`
  try {
    const call = { requests: requestsOf(client), groupId, attempted, options: { validateOnly } }
    return (await alterQueue(call, 'delete', {})).isFinalized
  } catch (error) {
    if (!(error instanceof UnsupportedQueueError) || error.isMillrace) throw error
    if (!validateOnly) await client.admin().deleteGroups([groupId])
    return false
  }
}
