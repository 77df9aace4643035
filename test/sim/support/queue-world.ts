/** A queue named `q` in the first of two simulated clusters, with backups and long leaps of time. */
import { RejectError, text } from '../../../src/index.ts'
import { backUp } from '../../../src/transfer/backup/back-up.ts'
import { BackupReader } from '../../../src/transfer/backup/backup-reader.ts'
import { restore } from '../../../src/transfer/backup/restore.ts'
import { memoryDirectory } from './copy-world.ts'
import { NEVER } from './mirror-steps.ts'
import { MirrorWorld } from './mirror-world.ts'

export const DAY_MS = 86_400_000
const REPORTER = { note: async () => undefined, progress: () => ({ advance() {} }) }

export class QueueWorld {
  #clientCount = 0

  static async start({ queue = {}, settings = {}, ...options } = {}) {
    const world = new QueueWorld()
    world.mirrors = await MirrorWorld.start({
      brokers: 1,
      eventsMax: 50_000_000,
      settings: { 'offsets.topic.num.partitions': '1', ...settings },
      ...options,
    })
    world.#use(world.mirrors.east)
    await world.run(world.admin.createQueue('q', { partitions: 1, ...queue }))
    return world
  }

  run = (goal) => this.mirrors.run(goal, 600_000)
  pass = (ms) => this.mirrors.pass(ms)
  nowMs = () => Math.floor(this.mirrors.side(this.cluster).clock.wallTimeMs())
  describe = async () => (await this.run(this.admin.describeQueues(['q'])))[0]
  newClient = () => this.cluster.client(`app-${this.#clientCount++}`)

  /** @param jobs - Values, or fields of records with an optional `dueMs`. */
  send(jobs) {
    const records = jobs.map((job) => {
      const { dueMs, ...fields } = typeof job === 'string' ? { value: job } : job
      return {
        topic: 'q',
        partition: 0,
        ...(dueMs && { headers: { 'millrace-not-before': `${dueMs}` } }),
        ...fields,
      }
    })
    return this.run(this.producer.sendAll(records))
  }

  /** Starts a worker. It rejects the jobs for which `isBad` holds, and notes the others in `ran`. */
  worker({ isBad = () => false, client = this.client, ...options } = {}) {
    const ran = []
    const queue = client.queue({ group: 'q', topics: ['q'], value: text })
    const handler = ({ value }) => {
      if (isBad(value)) throw new RejectError('declined')
      ran.push(value)
    }
    void queue.run(handler, { onError: () => undefined, ...options })
    return { ran, queue }
  }

  /** @returns The jobs that a worker finishes in that time. */
  async work(ms = 2000, options = {}) {
    const { ran, queue } = this.worker(options)
    await this.run(queue.ready())
    await this.pass(ms)
    await this.run(queue.close())
    return ran
  }

  /** Finishes jobs as one of Kafka's share consumers would: without outcomes. */
  async workWithoutOutcomes() {
    await this.run(this.admin.configureQueue('q', { outcomes: false }))
    const ran = await this.work()
    await this.run(this.admin.configureQueue('q', { outcomes: true }))
    return ran
  }

  /** Lets time pass on all clocks, with the brokers suspended: simulating their idle timers would take too long. */
  async leap(ms) {
    const hosts = [...this.mirrors.east.hosts, ...this.mirrors.west.hosts]
    for (const { node } of hosts) node.pause()
    await this.pass(ms)
    for (const { node } of hosts) node.resume()
    await this.pass(1000)
    await this.cluster.untilWhole()
  }

  async restart() {
    await this.cluster.restart(this.cluster.leader('q'), 'power cut')
    await this.cluster.untilWhole()
  }

  /** Restores a backup, without keeping offsets, to the second cluster, and continues there. */
  async moveByBackup(options = {}) {
    const directory = memoryDirectory()
    await this.run(backUp(REPORTER, this.client, directory, { groups: true }, NEVER))
    const reader = await this.run(BackupReader.open(directory))
    this.#use(this.mirrors.west)
    this.backup = reader
    await this.restore(options)
  }

  restore(options = {}) {
    const all = { groups: true, security: false, compression: 'none', ...options }
    return this.run(restore(REPORTER, this.client, this.backup, this.backup.manifest.topics, all, NEVER))
  }

  #use(cluster) {
    this.cluster = cluster
    this.client = this.mirrors.side(cluster).client
    this.admin = this.client.admin()
    this.producer = this.client.producer()
  }
}
