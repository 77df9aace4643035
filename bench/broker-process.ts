/** A measured broker process. It is stopped at the end of the run, if not before. */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { BrokerChild } from '../src/env/node/launch/broker-child.ts'
import type { Settings } from '../src/env/node/launch/cluster-settings.ts'
import { loopbackFlags, type LocalClusterOptions } from '../src/env/node/launch/local-cluster.ts'
import type { StartedBroker } from '../src/env/node/launch/started-broker.ts'
import { findCpuMs, findResidentSet, resetPeak, type ResidentSet } from './process-stats.ts'
import { profileFlags } from './profile/profile.ts'
import type { Measured } from './usage.ts'
import type { WorkloadContext } from './workload.ts'

export interface BrokerProcessOptions {
  /** Of the data; created when missing. */
  readonly directory: string
  readonly settings?: Settings
  /** The `main.js` of another build. */
  readonly main?: string | undefined
}

export type BrokerContext = Pick<WorkloadContext, 'onClose' | 'profileDirectory'>

/** The built command, seen from `dist/bench/`. */
export const MAIN = fileURLToPath(new URL('../cli/main.js', import.meta.url))
/** The bundled library, which applications run. */
export const LIBRARY = fileURLToPath(new URL('../lib/index.js', import.meta.url))
/** A file of the built checkout that `--baseline` names, if it is given. */
export function findBaseline(
  { baseline }: WorkloadContext,
  file: 'dist/cli/main.js' | 'dist/lib/index.js',
): string | undefined {
  return baseline === null ? undefined : resolve(baseline, file)
}
/** A broker is killed if a clean stop takes longer. Writing a profile and closing logs take a while. */
const STOP_MS_MAX = 20_000

export class BrokerProcess implements Measured {
  readonly who = 'broker'
  readonly #child: BrokerChild
  /** `host:port`, for TCP. */
  readonly bootstrap: string
  /** `ws://host:port`. */
  readonly url: string

  private constructor(child: BrokerChild, { listeners: [listener] }: StartedBroker) {
    this.#child = child
    this.bootstrap = listener!.bootstrap!
    this.url = listener!.url!
  }

  /** Starts a standalone broker on a free port. @throws {LaunchError} */
  static start(context: BrokerContext, options: BrokerProcessOptions): Promise<BrokerProcess> {
    const launch = (): BrokerChild =>
      new BrokerChild({ ...launchOptionsOf(context, options), flags: loopbackFlags(0) })
    return BrokerProcess.launch(context, launch)
  }

  /** Resolves when the launched broker serves. @throws {LaunchError} */
  static async launch(context: BrokerContext, launch: () => BrokerChild): Promise<BrokerProcess> {
    const child = launch()
    context.onClose(() => stopChild(child))
    return new BrokerProcess(child, await child.ready)
  }

  get pid(): number {
    return this.#child.pid
  }

  findCpuMs(): number | null {
    return findCpuMs(this.pid)
  }

  findResidentSet(): ResidentSet | null {
    return findResidentSet(this.pid)
  }

  resetPeak(): void {
    resetPeak(this.pid)
  }

  /** Stops it as Ctrl-C does: logs are closed, and the directory is marked clean. */
  stop(): Promise<void> {
    return stopChild(this.#child)
  }

  async kill(): Promise<void> {
    await this.#child.kill('SIGKILL')
  }
}

export function launchOptionsOf(
  { profileDirectory }: BrokerContext,
  { directory, settings = {}, main = MAIN }: BrokerProcessOptions,
): LocalClusterOptions {
  return {
    main,
    directory,
    settings,
    sharesSession: true,
    nodeFlags: profileFlags(profileDirectory, 'broker'),
  }
}

export async function stopChild(child: BrokerChild): Promise<void> {
  const killer = setTimeout(() => void child.kill('SIGKILL'), STOP_MS_MAX)
  await child.kill('SIGTERM')
  clearTimeout(killer)
}
