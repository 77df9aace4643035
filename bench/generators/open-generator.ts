/** Finds and opens the load generators. `install-peers` installs the foreign ones. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { startLoad } from '../load/start-load.ts'
import { FRANZ_GO_PROGRAM, generatorSource, PYTHON_FOLDER } from '../peers/install.ts'
import type { Worker } from '../worker.ts'
import type { ClientName, Generator, Order, Outcome } from '../load/generator.ts'
import type { WorkloadContext } from '../workload.ts'
import { ProgramGenerator } from './program.ts'

const IMPORT_MS_MAX = 20_000

/**
 * Starts no process yet.
 *
 * @param library - The `index.js` of another build, whose client replaces this build's.
 * @returns Null if the client is not installed.
 */
export function findGenerator(
  context: WorkloadContext,
  client: ClientName,
  library: string | null,
): Generator | null {
  if (client === 'millrace') return new WorkerGenerator(context, library)
  return findProgram(context, client)
}

/** @returns Null if the client is not installed. */
export function findProgram(
  context: WorkloadContext,
  client: Exclude<ClientName, 'millrace'>,
): ProgramGenerator | null {
  const command = client === 'franz-go' ? findFranzGo(context) : findLibrdkafka(context)
  if (command === null) return null
  const generator = new ProgramGenerator(client, command)
  context.onClose(() => generator.kill())
  return generator
}

function findFranzGo({ packages }: WorkloadContext): string[] | null {
  const program = join(packages, FRANZ_GO_PROGRAM)
  return existsSync(program) ? [program] : null
}

function findLibrdkafka({ packages }: WorkloadContext): string[] | null {
  const hasPackage = (python: string): boolean =>
    spawnSync(python, ['-c', 'import confluent_kafka'], { stdio: 'ignore', timeout: IMPORT_MS_MAX })
      .status === 0
  const python = [
    process.env['PYTHON_WITH_CONFLUENT_KAFKA'],
    join(packages, PYTHON_FOLDER, 'bin/python'),
    'python3',
  ]
    .filter((each) => each !== undefined)
    .find(hasPackage)
  return python === undefined ? null : [python, generatorSource('librdkafka.py')]
}

/** Its processes stay up between orders and keep their compiled code. Reading has its own, so it can run beside writing. */
class WorkerGenerator implements Generator {
  readonly #context: WorkloadContext
  readonly #library: string | null
  readonly #workers = new Map<Order['kind'], Promise<Worker>>()

  constructor(context: WorkloadContext, library: string | null) {
    this.#context = context
    this.#library = library
  }

  async prepare(order: Order): Promise<() => Promise<Outcome>> {
    if (!this.#workers.has(order.kind))
      this.#workers.set(order.kind, startLoad(this.#context, 'topic-load', this.#library))
    const worker = await this.#workers.get(order.kind)!
    await worker.call('prepare', order)
    return () => worker.call('run') as Promise<Outcome>
  }

  async kill(): Promise<void> {
    const workers = [...this.#workers.values()]
    this.#workers.clear()
    await Promise.allSettled(workers.map(async (worker) => (await worker).kill()))
  }
}
