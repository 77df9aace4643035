/** A simulated data directory with a journal, and a model of what its logs must hold after any crash. */
import { expect } from 'vitest'
import type { Env } from '../../../src/env/index.ts'
import type { PowerCutModes } from '../../../src/env/sim/disk-image.ts'
import type { JournalOptions } from '../../../src/log/journal/journal.ts'
import type { LogConfig } from '../../../src/log/log-config.ts'
import { LogManager } from '../../../src/log/manager/log-manager.ts'
import type { PartitionLog } from '../../../src/log/partition-log.ts'
import { readBatchHeader } from '../../../src/records/batch-header.ts'
import { logConfig, makeBatch, readAll, simulate, TOPIC_ID } from '../support.ts'

export const HOME = '/data/log'
export const LOSE_ALL: PowerCutModes = { data: 'lost', names: 'lost' }
export const isJournal = (path: string): boolean => path.endsWith('.journal')

/** Where each frame of an undamaged journal file ends. */
export function frameEnds(content: Uint8Array): number[] {
  const bytes = Buffer.from(content)
  const ends: number[] = []
  for (let at = 0; at + 8 <= bytes.length && bytes.readUInt32BE(at + 4) > 0; ends.push(at))
    at += bytes.readUInt32BE(at + 4)
  return ends
}

interface Batch {
  readonly baseOffset: number
  readonly endOffset: number
  readonly bytes: Uint8Array
}

/** One partition, as its clients know it. */
export class ModelLog {
  log!: PartitionLog
  batches: Batch[] = []
  /** The content before a truncation or deletion that has not resolved: a crash may leave it. */
  before: Batch[] | null = null
  acknowledgedEnd = 0
  /** The end of what the log held when it was emptied last. */
  baseOffset = 0
  #wake = (): void => undefined

  get endOffset(): number {
    return this.batches.at(-1)?.endOffset ?? this.baseOffset
  }

  attach(log: PartitionLog): void {
    this.log = log
    log.onDurable = (endOffset) => {
      this.acknowledgedEnd = Math.min(endOffset, this.endOffset)
      this.#wake()
    }
    log.onRolledBack = (fromOffset) => {
      expect(fromOffset).toBeGreaterThanOrEqual(this.acknowledgedEnd)
      this.batches = this.batches.filter(({ endOffset }) => endOffset <= fromOffset)
      this.#wake()
    }
    log.onFailed = () => this.#wake()
  }

  /** Resolves when every batch is acknowledged, rolled back or in doubt. */
  async settle(): Promise<void> {
    while (this.acknowledgedEnd < this.endOffset && this.log.failure === null)
      await new Promise<void>((resolve) => (this.#wake = resolve))
  }

  /** Runs an operation that removes the batches from `offset` on. */
  async cut(offset: number, operation: () => Promise<void>): Promise<void> {
    this.before = this.batches
    this.batches = this.batches.filter(({ endOffset }) => endOffset <= offset)
    this.acknowledgedEnd = Math.min(this.acknowledgedEnd, this.endOffset)
    await operation()
    this.before = null
  }

  async check(log: PartitionLog | undefined): Promise<void> {
    expect(log?.logEndOffset ?? 0, 'D1: acknowledged records').toBeGreaterThanOrEqual(this.acknowledgedEnd)
    if (log === undefined) return
    const found = await readAll(log)
    const isPrefix = (version: Batch[]): boolean => {
      const kept = version.filter(
        ({ endOffset }) => endOffset > log.logStartOffset && endOffset <= log.logEndOffset,
      )
      return Buffer.concat(kept.map(({ bytes }) => bytes)).equals(found)
    }
    expect([this.batches, this.before ?? this.batches].some(isPrefix), 'D2: a prefix of the appends').toBe(
      true,
    )
  }
}

export class JournalFixture {
  readonly simulation
  readonly node
  readonly config: LogConfig
  readonly journal: JournalOptions
  readonly models = [new ModelLog(), new ModelLog(), new ModelLog()] as const
  manager!: LogManager
  #tag = 0

  constructor(seed: string, config: Partial<LogConfig> = {}, journal: Partial<JournalOptions> = {}) {
    this.simulation = simulate(seed).simulation
    this.node = this.simulation.node('a')
    this.config = logConfig({ fileDeleteDelayMs: 10, ...config })
    this.journal = { bytesMax: 2 ** 29, activeLogsMin: 1, ...journal }
  }

  get env(): Env {
    return this.node.env
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.simulation.runUntil(work)
  }

  async open(): Promise<LogManager> {
    const { env, journal } = this
    const options = {
      directory: HOME,
      nodeId: 1,
      memoryFiles: env.files,
      configFor: () => this.config,
      journal,
    }
    this.manager = await LogManager.open(env, options)
    return this.manager
  }

  async create(partition: number, topicId = TOPIC_ID): Promise<void> {
    this.models[partition]!.attach(await this.manager.create('orders', partition, topicId, this.config))
  }

  /** Three logs with a batch each: the first write of a segment never goes to the journal. */
  async start(): Promise<this> {
    await this.open()
    for (const partition of this.models.keys()) await this.create(partition)
    await this.round()
    return this
  }

  /** Appends a batch whose bytes no other batch has, unless the log rejects it. */
  append(partition: number, valueBytes = 20): void {
    const model = this.models[partition]!
    const bytes = makeBatch({ records: 2, valueBytes, timestampMs: ++this.#tag })
    const result = model.log.appendAsLeader(bytes, readBatchHeader(bytes), 0)
    if (result.kind === 'appended')
      model.batches.push({ baseOffset: result.baseOffset, endOffset: result.lastOffset + 1, bytes })
  }

  async settle(): Promise<void> {
    for (const model of this.models) await model.settle()
  }

  /** Appends to every log and waits for the outcomes, `count` times. */
  async round(count = 1): Promise<void> {
    for (let round = 0; round < count; round++) {
      for (const partition of this.models.keys()) this.append(partition)
      await this.settle()
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.env.clock.after(ms, resolve))
  }

  truncate(partition: number, offset: number): Promise<void> {
    const model = this.models[partition]!
    return model.cut(offset, () => model.log.truncateTo(offset))
  }

  async recreate(partition: number, topicId = TOPIC_ID): Promise<void> {
    await this.models[partition]!.cut(0, () => this.manager.remove('orders', partition))
    await this.create(partition, topicId)
  }

  journalFiles(): string[] {
    const home = this.node.disk.find(HOME)
    return home?.kind === 'directory' ? [...home.live.keys()].filter(isJournal).sort() : []
  }

  /** The paths of the files that `work` syncs. */
  async syncsOf(work: () => Promise<void>): Promise<string[]> {
    const paths: string[] = []
    this.node.disk.onOperation = (_number, kind, path) => void (kind === 'sync' && paths.push(path))
    await this.run(work())
    this.node.disk.onOperation = () => undefined
    return paths
  }

  /** Starts the machine if it is down, opens the directory and compares every log with its model. */
  async check({ mayBeIncomplete = false } = {}): Promise<void> {
    if (!this.node.isUp) this.node.restart()
    const manager = await this.run(this.open())
    expect([...manager.quarantined.values()]).toEqual([])
    expect(this.journalFiles()).toEqual([])
    if (!mayBeIncomplete) expect(manager.logs().filter((log) => log.isIncomplete)).toHaveLength(0)
    for (const [partition, model] of this.models.entries())
      await this.run(model.check(manager.get('orders', partition)))
  }

  async checkAfterPowerCut(modes = LOSE_ALL): Promise<void> {
    this.node.powerCut(modes)
    await this.check()
  }
}
