/** Notes on memory budgets that are nearly full. They do not change the status. */
import type { LogDirDescription } from '../client.ts'
import type { Finding } from './finding.ts'

export function findFullBudgets(
  logDirs: readonly Pick<LogDirDescription, 'brokerId' | 'fullBudgets'>[],
): Omit<Finding, 'status' | 'name'>[] {
  return logDirs.flatMap(({ brokerId, fullBudgets = [] }) =>
    fullBudgets.map(({ budget, setting, user, usedBytes, limitBytes }) => {
      const percent = Math.floor((100 * usedBytes) / Math.max(1, limitBytes))
      const limits = budget === 'heap' ? `the heap limit (${setting})` : `the heap limit or ${setting}`
      return {
        message:
          user === null
            ? `Broker ${brokerId} has used ${percent} % of its memory budget for ${budget}`
            : `User ${user} has used ${percent} % of its share of the memory budget for ${budget} on broker ${brokerId}`,
        advice: `Before new work is rejected, delete what is unused, add brokers, or raise ${limits}`,
        partitions: [],
      }
    }),
  )
}
