/**
 * Standard error of `millrace start --log-format json`. The command's own messages, such as a startup error, become log
 * entries too, so that a collector can parse every line.
 */
import { printableJson, Terminal, type TerminalStream } from '../terminal/terminal.ts'

/** How the command marks an error or a warning in text. */
const LEVEL_BY_PREFIX: ReadonlyMap<string, string> = new Map([
  ['error: ', 'error'],
  ['warning: ', 'warn'],
  ['note: ', 'warn'],
])

export class JsonTerminal extends Terminal {
  constructor(stream: TerminalStream) {
    super(stream, { NO_COLOR: '1' })
  }

  override line(text = ''): Promise<void> {
    return this.#entry(text, {})
  }

  override overwrite(): void {
    // Do nothing, because a line in a JSON log cannot be overwritten.
  }

  /** Prints a line that a broker of a local cluster wrote, or a message about that broker. */
  brokerLine(broker: number, text: string): Promise<void> {
    const entry = parseEntry(text)
    return entry === null ? this.#entry(text, { broker }) : this.#print({ ...entry, broker })
  }

  async #entry(text: string, fields: object): Promise<void> {
    if (text === '') return
    const [prefix, level] = [...LEVEL_BY_PREFIX].find(([each]) => text.startsWith(each)) ?? ['', 'info']
    const message = text.slice(prefix.length).trim()
    await this.#print({ time: new Date().toISOString(), level, message, event: 'cli.message', ...fields })
  }

  #print(entry: object): Promise<void> {
    return super.line(printableJson(JSON.stringify(entry)))
  }
}

function parseEntry(text: string): object | null {
  if (!text.startsWith('{')) return null
  try {
    return JSON.parse(text) as object
  } catch {
    return null // A killed process can leave half a line, which is printed as a plain message.
  }
}
