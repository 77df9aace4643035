/** An operator at a simulated cluster with small volumes and default settings, who runs the real `millrace` command. */
import { expect, onTestFinished, vi } from 'vitest'
import { sleep } from '../../src/base/wait.ts'
import type { Health } from '../../src/health/assess-health.ts'
import { SimCluster } from '../../src/sim/sim-cluster.ts'
import { DIRECTORY } from '../../src/sim/sim-host.ts'
import { runCommand, withYes, type CommandResult } from '../support/run-command.ts'

export const MIB = 2 ** 20
/** Its reserve is 3 MiB, and it is low below 6 MiB. */
export const VOLUME_BYTES = 24 * MIB
/** The simulator has a smaller reserve otherwise. */
const DEFAULTS = { 'log.disk.reserve.bytes': 128 * MIB }
const VALUE = new Uint8Array(250_000).fill(7)

export class Operator {
  readonly cluster: SimCluster
  readonly client
  readonly producer
  #commandCount = 0
  #sentCount = 0

  private constructor(cluster: SimCluster) {
    this.cluster = cluster
    this.client = cluster.client('application')
    this.producer = this.client.producer({ deliveryTimeoutMs: 4000 })
  }

  static async start(brokers = 3, settings = {}): Promise<Operator> {
    const cluster = new SimCluster({ seed: 'disk remedies', brokers, settings: { ...DEFAULTS, ...settings } })
    for (const { node } of cluster.hosts) node.disk.totalBytes = node.disk.freeBytes = VOLUME_BYTES
    await cluster.begun()
    onTestFinished(() => void vi.useRealTimers())
    return new Operator(cluster)
  }

  /** @param command - The words after `millrace`. */
  async attempt(command: string | readonly string[]): Promise<CommandResult> {
    const { cluster } = this
    const name = `operator${++this.#commandCount}`
    const { clock } = cluster.simulation.env(name)
    // For `--before 7d`.
    vi.setSystemTime(clock.wallTimeMs())
    let onConnecting = (): void => undefined
    const connecting = new Promise<void>((resolve) => (onConnecting = resolve))
    const createClient = () => {
      onConnecting()
      return cluster.client(name)
    }
    const words = typeof command === 'string' ? command.split(' ') : command
    const running = runCommand(words, '', {}, false, { createClient, sleep: sleep.bind(null, clock) })
    // The command loads its modules in real time, during which no simulated time may pass.
    await Promise.race([connecting, running])
    return cluster.run(running)
  }

  async run(command: string | readonly string[]): Promise<CommandResult> {
    const result = await this.attempt(withYes(typeof command === 'string' ? command.split(' ') : command))
    expect(result.code, result.err).toBe(0)
    return result
  }

  /** Runs each `millrace` command that a text quotes, or has on a line of its own. @returns Their standard error. */
  async follow(text: string): Promise<string> {
    const commands = [...text.matchAll(/(?:`|^ +)millrace ([^`#\n]+)/gm)].map(([, words]) => words!.trim())
    expect(commands, text).not.toEqual([])
    let printed = ''
    for (const command of commands) printed += (await this.run(command)).err
    return printed
  }

  async health(): Promise<Health> {
    return JSON.parse((await this.attempt('cluster health -o json')).out)
  }

  async findings(): Promise<string[]> {
    return (await this.health()).findings.map(({ name }) => name)
  }

  async adviceFor(name: string): Promise<string> {
    const { findings } = await this.health()
    expect(findings.map((each) => each.name)).toContain(name)
    return findings.find((each) => each.name === name)!.advice
  }

  async notes(pattern: RegExp): Promise<Health['notes']> {
    return (await this.health()).notes.filter(({ message }) => pattern.test(message))
  }

  /** Writes 250 kB with one of two keys, to the partitions in turn. @returns Whether it was acknowledged. */
  write(topic: string): Promise<boolean> {
    const count = this.#sentCount++
    const partition = count % this.cluster.image.topicsByName.get(topic)!.partitions.length
    const sending = this.producer.send({ topic, partition, key: `key ${count % 2}`, value: VALUE })
    return this.cluster.run(sending.then(Boolean, () => false))
  }

  async writeMiB(topic: string, mebibytes: number): Promise<void> {
    for (let bytes = 0; bytes < mebibytes * MIB; bytes += VALUE.length)
      expect(await this.write(topic)).toBe(true)
  }

  async fill(topic: string): Promise<void> {
    while (await this.write(topic));
    expect(await this.findings()).toContain('disk-full')
  }

  /** The bytes of the topic's segment files on each broker's disk. */
  storedBytes(topic: string): number[] {
    const { length } = this.cluster.image.topicsByName.get(topic)!.partitions
    return this.cluster.hosts.map(({ node: { disk } }) =>
      Array.from({ length }, (_, index) => [...(disk.find(`${DIRECTORY}/${topic}-${index}`)?.live ?? [])])
        .flat()
        .reduce((sum, [name, file]) => sum + (name.endsWith('.log') ? file.live.size : 0), 0),
    )
  }

  /** Health has no finding within a minute, and the topic accepts a record. */
  async expectRecovery(topic: string): Promise<void> {
    await this.cluster.pass(2000)
    await this.cluster.untilWhole(60_000)
    expect(await this.findings()).toEqual([])
    expect(await this.write(topic)).toBe(true)
  }
}
