/** The JSON plan files of `kafka-reassign-partitions`: `{"version":1,"partitions":[{"topic","partition","replicas"}]}`. */
import { writeFile } from 'node:fs/promises'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { readSecretFile } from '../security/secret-input.ts'
import type { Move } from './moves.ts'

export type PlanEntry = Omit<Move, 'from'>

export async function writePlanFile(path: string, moves: readonly PlanEntry[]): Promise<void> {
  const partitions = moves.map(({ topic, partition, to }) => ({
    topic,
    partition,
    replicas: to,
    log_dirs: to.map(() => 'any'),
  }))
  await writeFile(path, `${JSON.stringify({ version: 1, partitions })}\n`).catch((error: unknown) => {
    throw new CommandError(EXIT.failed, `Cannot write the plan file: ${(error as Error).message}`)
  })
}

export async function readPlanFile(path: string): Promise<PlanEntry[]> {
  const invalid = (cause: string): CommandError =>
    new CommandError(EXIT.usage, `Cannot use the plan ${path}: ${cause}`)
  const text = await readSecretFile('plan', path)
  let plan: unknown
  try {
    plan = JSON.parse(text)
  } catch (error) {
    throw invalid(`it is not JSON (${(error as Error).message})`)
  }
  const { version = 1, partitions } = fieldsOf(plan)
  if (version !== 1) throw invalid('its version must be 1')
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw invalid('it needs a non-empty array "partitions"')
  const seen = new Set<string>()
  return partitions.map((entry: unknown, index) => {
    const { topic, partition, replicas, log_dirs: logDirs = [] } = fieldsOf(entry)
    if (
      typeof topic !== 'string' ||
      !isIndex(partition) ||
      !Array.isArray(replicas) ||
      !replicas.every(isIndex)
    )
      throw invalid(
        `entry ${index + 1} needs a "topic", a "partition" and an array of broker IDs in "replicas"`,
      )
    const name = `${topic}-${partition}`
    if (replicas.length === 0 || new Set(replicas).size < replicas.length)
      throw invalid(`the replicas of ${name} must name at least one broker, and each once`)
    if (!Array.isArray(logDirs) || logDirs.some((directory) => directory !== 'any'))
      throw invalid(`the "log_dirs" of ${name} must be "any", because a broker has one data directory`)
    if (seen.has(name)) throw invalid(`it lists ${name} twice`)
    seen.add(name)
    return { topic, partition, to: replicas }
  })
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' ? { ...value } : {}
}

function isIndex(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 31
}
