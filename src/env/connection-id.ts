/**
 * Connection IDs for logs, unique within the process. All adapters share this counter except the simulated network, whose runs
 * must not depend on earlier runs.
 */

let lastId = 0

export function nextConnectionId(): number {
  return ++lastId
}
