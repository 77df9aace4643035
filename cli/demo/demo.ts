/**
 * `millrace demo`: demonstrates the cluster's guarantees. It runs three broker processes, a producer with acks=all at a steady rate,
 * and a live consumer. It kills the leader, waits for a new one, and restarts the old one until it rejoins the ISR. Finally it rereads
 * the log and counts lost, duplicated and reordered records.
 *
 *   start ── 3 s ── kill -9 the leader ── new leader ── 3 s ── restart the old leader ── in sync ── 3 s ── count
 *
 * Exit code: 0 if no acknowledged record was lost, duplicated or reordered; 1 if one was, or if a step timed out; 130 after
 * Ctrl-C. It leaves no process and no file behind, however it ends.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { Command } from 'commander'
import type { Context } from '../context.ts'
import { DemoCluster } from './demo-cluster.ts'
import { DemoLoad } from './demo-load.ts'
import { DemoScreen } from './demo-screen.ts'
import { describeVerdict, isKept, type Verdict } from './demo-verdict.ts'
import { CommandError, describeError, printError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { humanDuration } from '../terminal/format.ts'
import { humanCount } from '../../src/base/human-count.ts'
import { onInterrupt } from '../interrupts.ts'

const BROKERS = 3
const TOPIC = 'demo'
/** How long the cluster runs undisturbed before, between and after the kill and the restart, in ms. */
const UNDISTURBED_MS = 3000
/** The timeout for each stage of the demo, such as electing a new leader, in ms. It is several times what a stage takes on a busy machine. */
const STEP_MS_MAX = 20_000
/** The interval between two polls of the cluster's metadata, in ms. */
const POLL_MS = 50

/** Shorter timeouts than the defaults, so that the demo detects a dead broker quickly. */
const SETTINGS: Readonly<Record<string, string>> = {
  'broker.session.timeout.ms': '1500',
  'broker.heartbeat.interval.ms': '250',
  'controller.quorum.fetch.timeout.ms': '1000',
  'default.replication.factor': '3',
  'min.insync.replicas': '2',
}

export function demoCommand(context: Context): Command {
  return new Command('demo')
    .description(
      'Start three temporary brokers, kill the leader under load, and verify that no acknowledged record was lost. ' +
        'Uses free loopback ports and removes its data on exit.',
    )
    .action(() => main(context))
}

async function main(context: Context): Promise<void> {
  const interrupted = new AbortController()
  const release = onInterrupt(() => interrupted.abort())
  const cluster = new DemoCluster('demo', BROKERS, SETTINGS)
  const screen = new DemoScreen(context.out)
  try {
    const verdict = await play(cluster, screen, interrupted.signal)
    screen.stop()
    await tell(context, verdict)
    context.exitCode = isKept(verdict) ? EXIT.ok : EXIT.failed
  } catch (error) {
    screen.stop()
    if (interrupted.signal.aborted) {
      context.exitCode = EXIT.interrupted
      await context.err.line('Interrupted: the brokers are stopped, their data is removed')
      return
    }
    context.exitCode = EXIT.failed
    await printError(context.err, describeError(error))
  } finally {
    cluster.destroy()
    release()
  }
}

type Outcome = Verdict & { readonly longestGapMs: number }

async function play(cluster: DemoCluster, screen: DemoScreen, signal: AbortSignal): Promise<Outcome> {
  screen.note('Starting three broker processes')
  await withTime('start the brokers', cluster.start(), signal)
  const { Client, silentLogger } = await import('../../src/index.ts')
  await using client = new Client({
    bootstrap: cluster.bootstrap,
    logger: silentLogger, // Lost connections are expected here.
    retryBackoffMs: 20,
    retryBackoffMaxMs: 200,
    connectTimeoutMs: 1000,
  })
  const admin = client.admin()
  await admin.createTopics([{ name: TOPIC, partitions: 1, replicationFactor: BROKERS }], { signal })
  const look = async () => {
    const [topic] = await admin.describeTopics([TOPIC], { timeoutMs: 1000, signal })
    const { leader, isr } = topic!.partitions[0]!
    screen.update({ brokers: cluster.brokers, leader, isr })
    return { leader, isr }
  }
  /** Polls the partition's state until `holds` is true. Polls that fail while a broker is dying are ignored. */
  const until = async (step: string, holds: (seen: Awaited<ReturnType<typeof look>>) => boolean) => {
    const deadlineMs = performance.now() + STEP_MS_MAX
    for (;;) {
      const seen = await look().catch(() => null)
      if (seen !== null && holds(seen)) return seen
      if (performance.now() > deadlineMs) throw tooLate(step)
      await delay(POLL_MS, null, { signal })
    }
  }
  const { leader } = await until(
    'find a leader',
    (seen) => seen.leader !== null && seen.isr.length === BROKERS,
  )
  screen.note(
    `Brokers ${cluster.ids.join(', ')} are running; broker ${leader!} leads the partition, all three are in sync`,
  )

  const load = new DemoLoad(client, TOPIC)
  screen.watch(load)
  load.start()
  try {
    await delay(UNDISTURBED_MS, null, { signal })
    const killedMs = performance.now()
    const { leader: victim } = await until('find the leader', (seen) => seen.leader !== null)
    cluster.kill(victim!)
    screen.note(`kill -9 broker ${victim!}, the leader`)
    const { leader: heir } = await until(
      'elect another leader',
      (seen) => ![null, victim].includes(seen.leader),
    )
    screen.note(`Broker ${heir!} leads, ${humanDuration(performance.now() - killedMs)} after the kill`)
    await delay(UNDISTURBED_MS, null, { signal })
    screen.note(`Restarting broker ${victim!} from its data directory`)
    const startedMs = performance.now()
    await withTime(`start broker ${victim!} again`, cluster.restart(victim!), signal)
    await until(`get broker ${victim!} in sync`, (seen) => seen.isr.length === BROKERS)
    screen.note(`Broker ${victim!} is in sync again, after ${humanDuration(performance.now() - startedMs)}`)
    await delay(UNDISTURBED_MS, null, { signal })
    screen.note('Stopping the producer and verifying the log')
    return await withTime('read everything again', load.finish(), signal)
  } finally {
    load.stop()
  }
}

function tooLate(step: string): CommandError {
  return new CommandError(EXIT.failed, `Cannot ${step}: it took longer than ${STEP_MS_MAX / 1000} s`)
}

/** Awaits a step, and rejects after a timeout or Ctrl-C. */
async function withTime<T>(step: string, work: Promise<T>, signal: AbortSignal): Promise<T> {
  const done = new AbortController()
  const timeout = delay(STEP_MS_MAX, null, { signal: AbortSignal.any([signal, done.signal]) }).then(
    (): never => {
      throw tooLate(step)
    },
  )
  try {
    return await Promise.race([work, timeout])
  } finally {
    timeout.catch(() => undefined) // Nothing awaits the timeout any more, so ignore its rejection.
    done.abort()
  }
}

async function tell({ out }: Context, verdict: Outcome): Promise<void> {
  const rows: readonly (readonly [string, number])[] = [
    ['acknowledged', verdict.acknowledged],
    ['read by consumer', verdict.tailed],
    ['in the log', verdict.read],
    ['lost', verdict.lost],
    ['duplicated', verdict.duplicated],
    ['reordered', verdict.reordered],
  ]
  await out.line()
  for (const [title, count] of rows) await out.line(`  ${title.padEnd(20)}${humanCount(count).padStart(9)}`)
  await out.line(`  ${'longest without ack'.padEnd(20)}${humanDuration(verdict.longestGapMs).padStart(9)}`)
  await out.line()
  await out.line(out.style(isKept(verdict) ? 'green' : 'red', describeVerdict(verdict)))
}
