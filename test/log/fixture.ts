/** A simulated node with a data directory and the log `orders-0`, for tests that restart it or let time pass. */
import { MemoryFileSystem } from '../../src/env/memory/memory-file-system.ts'
import type { LogConfig } from '../../src/log/log-config.ts'
import { LogManager } from '../../src/log/manager/log-manager.ts'
import type { LogManagerOptions } from '../../src/log/manager/log-manager-options.ts'
import type { PartitionLog } from '../../src/log/partition-log.ts'
import { readBatchHeader } from '../../src/records/batch-header.ts'
import { logConfig, simulate, TOPIC_ID, whenDurable } from './support.ts'

export const HOME = '/data/log'
/** Every batch gets its own segment, and every closed segment is compacted. */
export const COMPACTED = {
  segmentBytes: 1,
  isCompacted: true,
  deletesOldSegments: false,
  minCleanableDirtyRatio: 0,
}

export class LogFixture {
  readonly simulation = simulate('log fixture').simulation
  readonly node = this.simulation.node('a')
  readonly config: LogConfig
  readonly options: Partial<LogManagerOptions>
  manager!: LogManager
  log!: PartitionLog

  constructor(config: Partial<LogConfig> = {}, options: Partial<LogManagerOptions> = {}) {
    this.config = logConfig(config)
    this.options = options
  }

  get nowMs() {
    return Math.floor(this.node.env.clock.wallTimeMs())
  }

  run<T>(work: T | Promise<T>): Promise<T> {
    return this.simulation.runUntil(Promise.resolve(work))
  }

  pass(ms: number) {
    return this.run(new Promise<void>((resolve) => this.node.env.clock.after(ms, resolve)))
  }

  async open() {
    const { env } = this.node
    const memoryFiles = new MemoryFileSystem({ clock: env.clock })
    const options = { directory: HOME, nodeId: 1, memoryFiles, configFor: () => this.config, ...this.options }
    this.manager = await this.run(LogManager.open(env, options))
    this.log = await this.create('orders', 0)
    return this
  }

  create(topic: string, partition: number, topicId = TOPIC_ID) {
    return this.run(this.manager.create(topic, partition, topicId, this.config))
  }

  async restart(how: 'clean stop' | 'power cut' = 'clean stop') {
    if (how === 'clean stop') await this.run(this.manager.close())
    this.node.powerCut({ data: 'lost', names: 'lost' })
    this.node.restart()
    await this.open()
  }

  /** Resolves when the batches may be acknowledged. */
  async append(...batches: Uint8Array[]) {
    for (const batch of batches) this.log.appendAsLeader(batch, readBatchHeader(batch), 0)
    await this.run(whenDurable(this.log, this.log.logEndOffset))
  }

  async compact() {
    await this.pass(100)
    return this.run(this.manager.maintenance.compact())
  }

  async writeFile(path: string, text: string) {
    const { files } = this.node.env
    const directory = path.slice(0, path.lastIndexOf('/'))
    this.node.disk.prepareDirectory(directory)
    const file = await this.run(files.open(path, 'create'))
    await this.run(file.append([Buffer.from(text)]))
    await this.run(file.sync())
    await this.run(file.close())
    await this.run(files.syncDirectory(directory))
  }
}
