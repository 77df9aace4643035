/** One machine's wrong clock or settings file (docs/development/faults.md W1). */

const DAY_MS = 86_400_000

/** Retention follows the first at once, and the others after two restarts. */
const CLOCK_ERRORS_MS = [300_000, 30 * DAY_MS, 3650 * DAY_MS, -300_000, -30 * DAY_MS]

const WRONG_SETTINGS = [
  { 'log.retention.ms': 1 },
  { 'log.retention.ms': -1 },
  { 'log.retention.bytes': 1 },
  { 'log.cleanup.policy': 'compact' },
  { 'log.cleanup.policy': 'compact,delete', 'log.retention.ms': 1, 'log.cleaner.delete.retention.ms': 0 },
  { 'remote.log.restore.point.retention.ms': 0 },
]

export function drawMistake(random) {
  const kind = random.below(3)
  return {
    clockMs: kind === 0 ? 0 : CLOCK_ERRORS_MS[random.below(CLOCK_ERRORS_MS.length)],
    settings: kind === 1 ? {} : WRONG_SETTINGS[random.below(WRONG_SETTINGS.length)],
  }
}

/** Restarts the machine with the mistake. The clean stop writes a checkpoint, so the next start trusts the clock. @returns The correction. */
export async function makeWrong(cluster, host, { clockMs = 0, settings = {} }) {
  const right = host.settings
  const restart = async (jumpMs, next) => {
    host.node.time.jumpWall(jumpMs)
    host.settings = next
    await cluster.restart(host, 'close')
    await cluster.untilWhole()
  }
  await restart(clockMs, { ...right, ...settings })
  return () => restart(-clockMs, right)
}
