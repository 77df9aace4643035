/** Follows the application guides as a reader would: in one project, on one broker. Only the ports are replaced. */
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { BrokerProcess, MAIN } from './broker-process.ts'
import { LineProcess } from './child-process.ts'
import { reservePorts } from './free-ports.ts'
import { findSamples, type Sample } from './markdown.ts'
import { REPOSITORY } from './repository.ts'
import { stripTypes } from './strip-types.ts'
import { temporaryDirectory } from './temp-directory.ts'

export interface Step extends Sample {
  readonly name: string
  /** The `text` block right below the sample, or else the comments after `console.log`. Null if there are neither. */
  readonly shown: string | null
}

const SHELL_PRELUDE = 'set -eo pipefail; millrace() { "$GUIDE_NODE" "$GUIDE_MAIN" "$@"; }; npx() { "$@"; }'

export function stepsOf(path: string, markdown: string): Step[] {
  return findSamples(markdown).flatMap((sample, index, all) => {
    if (sample.language !== 'ts' && sample.language !== 'sh') return []
    const next = all[index + 1]
    // Two fences and an empty line lie between them.
    const isOutput =
      next?.language === 'text' && next.line === sample.line + sample.text.split('\n').length + 3
    const comments = sample.text.match(/(?<=console\.log.* \/\/ ).*/g)?.join('\n') ?? null
    return [{ ...sample, name: `${path}:${sample.line}`, shown: isOutput ? next.text : comments }]
  })
}

/** Hides times, and an event stream's IDs and random retry delay. */
export function withoutVariableParts(output: string): string {
  return output
    .replace(/\d{4}-\d\d-\d\dT[\d:.]+Z|(?<="timestamp":)\d+/g, 'TIME')
    .replace(/^(id|retry): \S+$/gm, '$1')
}

export class GuideReader {
  readonly #broker: BrokerProcess
  readonly #project: string
  readonly #servers: LineProcess[] = []
  /** The free port that replaces each one on which a sample listens. */
  readonly #ports = new Map<string, number>()

  private constructor(broker: BrokerProcess, project: string) {
    this.#broker = broker
    this.#project = project
  }

  static async start(): Promise<GuideReader> {
    const project = temporaryDirectory('guides')
    mkdirSync(join(project, 'node_modules'))
    symlinkSync(REPOSITORY, join(project, 'node_modules/millrace'))
    for (const name of ['pino', 'zod'])
      symlinkSync(join(REPOSITORY, 'node_modules', name), join(project, 'node_modules', name))
    const settings = {
      'http.gateway.enable': 'true',
      'http.gateway.post.topics': 'inbox,hooks,deliveries',
      'http.gateway.stream.topics': 'inbox',
    }
    return new GuideReader(await BrokerProcess.start({ directory: join(project, 'data'), settings }), project)
  }

  /** Returns the standard output. Once they have printed theirs, a server stays, and a worker or stream gets Ctrl+C. */
  async follow({ name, language, text, shown }: Step): Promise<string> {
    const port = /\.listen\((\d+)/.exec(text)?.[1]
    const isServer = port !== undefined
    const isStream = text.startsWith('curl -N')
    if (isServer) this.#ports.set(port, (await reservePorts(1))[0]!)
    const child = this.#spawn(language, isStream ? `exec ${text}` : text)

    if (isServer || isStream || text.includes("'SIGINT'")) {
      if (shown === null) throw new Error(`Cannot tell when to stop ${name}: it shows no output`)
      const printed: string[] = []
      for (const expected of shown.split('\n')) {
        const line = await child.line()
        printed.push(line)
        if (withoutVariableParts(line) !== withoutVariableParts(expected)) break
      }
      if (isServer) this.#servers.push(child)
      else await child.kill('SIGINT')
      if (isServer || isStream) return printed.join('\n')
    }
    const { code, signal } = await child.exited
    if (code !== 0) throw new Error(`${name} ended with ${code ?? signal}: ${child.errLines.join('\n')}`)
    return child.outLines.join('\n')
  }

  async close(): Promise<void> {
    await Promise.all([this.#broker.kill(), ...this.#servers.map((server) => server.kill('SIGKILL'))])
  }

  #spawn(language: string, text: string): LineProcess {
    const { bootstrap } = this.#broker
    const program = text
      .replace(/\b\d{4}\b/g, (port) => String(this.#ports.get(port) ?? port))
      .replaceAll('localhost:9092', bootstrap)
    const env = {
      GUIDE_NODE: process.execPath,
      GUIDE_MAIN: MAIN,
      MILLRACE_BOOTSTRAP: bootstrap,
      XDG_CONFIG_HOME: this.#project,
      TOKEN_SECRET: 'a secret for the samples of the manual only',
      FORCE_COLOR: '0',
      no_proxy: '127.0.0.1,localhost',
    }
    const options = { cwd: this.#project, env }
    return language === 'sh'
      ? new LineProcess('bash', ['-c', `${SHELL_PRELUDE}\n${program}`], options)
      : new LineProcess(process.execPath, ['--input-type=module', '--eval', stripTypes(program)], options)
  }
}
