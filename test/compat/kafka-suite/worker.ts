// One JVM that runs Kafka's test classes: the other end of adapter/Worker.java. It has a network namespace of its own,
// so every port is free and no test can reach another host.
import { spawn } from 'node:child_process'
import { createWriteStream, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import type { Result } from './expectations.ts'

export interface WorkerOptions {
  readonly classPath: readonly string[]
  readonly hostScript: string
  readonly logDirectory: string
  readonly isControl: boolean
}

type Event =
  | { kind: 'started'; method: string }
  | { kind: 'finished'; caseCount: number; rewordedCount: number; failures: string[] }
  | { kind: 'broken'; error: string }
  | { kind: 'done' }

/** JUnit interrupts a case sooner. This ends one that ignores the interrupt. */
const CASE_TIMEOUT_MS = 360_000
const ISOLATED = ['--map-root-user', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', '-']
/** Tests are short, so the optimizing compiler and parallel collectors cost more than they save. */
const JAVA = ['java', '-ea', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xmx1500m', '-Xmn200m']

export class Worker {
  hasExited = false
  readonly #process
  readonly #events

  constructor({ classPath, hostScript, logDirectory, isControl }: WorkerOptions) {
    const data = mkdtempSync(join(tmpdir(), 'kafka-suite-'))
    const properties = [
      `-Djava.io.tmpdir=${data}`,
      // Native libraries cannot be loaded from /dev/shm where it is mounted noexec.
      `-Dorg.xerial.snappy.tempdir=${logDirectory}`,
      `-DZstdTempFolder=${logDirectory}`,
      `-Dsuite.host=${hostScript}`,
      `-Dsuite.control=${String(isControl)}`,
      `-Dlog4j2.configurationFile=${resolve('test/compat/kafka-suite/adapter/log4j2.properties')}`,
    ]
    const command = [...ISOLATED, ...JAVA, ...properties, '-cp', classPath.join(':'), 'suite.Worker']
    this.#process = spawn('unshare', command, { cwd: logDirectory })
    this.#process.stderr.pipe(createWriteStream(join(logDirectory, 'java.log'), { flags: 'a' }))
    this.#process.on('close', () => {
      this.hasExited = true
      rmSync(data, { recursive: true, force: true })
    })
    this.#events = createInterface({ input: this.#process.stdout })[Symbol.asyncIterator]()
  }

  /** Yields a result per method that matches. Throws if the class cannot be set up, or the JVM ends outside a method. */
  async *run(className: string, methodPattern: string): AsyncGenerator<Result> {
    this.#process.stdin.write(`${className} ${methodPattern}\n`)
    let test: string | null = null
    for (let event = await this.#next(); event !== null; event = await this.#next()) {
      if (event.kind === 'done') return
      if (event.kind === 'broken') throw new Error(event.error)
      if (event.kind === 'started') test = `${className}#${event.method}`
      else if (test !== null) {
        yield {
          test,
          caseCount: event.caseCount,
          rewordedCount: event.rewordedCount,
          failures: event.failures,
        }
        test = null
      }
    }
    this.hasExited = true
    const cause = 'the JVM or Millrace crashed or hung. See java.log'
    if (test === null) throw new Error(cause)
    yield { test, caseCount: 1, rewordedCount: 0, failures: [cause], hasCrashed: true }
  }

  /** The host ends with the JVM, because its input closes. */
  close(): void {
    this.hasExited = true
    this.#process.kill('SIGKILL')
  }

  async #next(): Promise<Event | null> {
    const timer = setTimeout(() => {
      this.close()
    }, CASE_TIMEOUT_MS)
    const line = await this.#events.next()
    clearTimeout(timer)
    return line.done === true ? null : (JSON.parse(line.value) as Event)
  }
}
