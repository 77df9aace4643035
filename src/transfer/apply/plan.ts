/** Plans the steps of `millrace apply`. It changes nothing, and fails if the cluster would refuse a step. */
import type { Client } from '../../client/client.ts'
import type { ApplyOptions, Declaration, Step } from './declaration.ts'
import { planAcls, planQuotas, planUsers } from './security-steps.ts'
import { planTopicsAndQueues } from './topic-steps.ts'

/** @throws {DeclarationError} */
export async function planSteps(
  client: Client,
  declaration: Declaration,
  options: ApplyOptions,
): Promise<Step[]> {
  const { users, quotas, acls } = declaration
  const topicSteps = await planTopicsAndQueues(client, declaration, options)
  const quotaSteps = quotas === null ? [] : await planQuotas(client, quotas, options)
  const userSteps = users === null ? [] : await planUsers(client, users, options)
  const aclSteps = acls === null ? [] : await planAcls(client, acls, options)
  const isOwn = ({ differences }: Step): boolean => differences[0]?.name === options.username
  // Quotas are applied before users, so that no login exists without its limits. ACLs and the current user's password come last,
  // because they can remove the permissions that the remaining steps need.
  return [
    ...topicSteps,
    ...quotaSteps,
    ...userSteps.filter((step) => !isOwn(step)),
    ...aclSteps,
    ...userSteps.filter(isOwn),
  ]
}
