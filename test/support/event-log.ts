/** Collects server-sent events by the rules of the HTML standard, in which CR also ends a line. */
export class EventLog {
  readonly events: { type: string; data: unknown; id: string }[] = []
  id = ''
  #rest = ''

  push(text: string): void {
    const blocks = (this.#rest + text.replace(/\r\n?/g, '\n')).split('\n\n')
    this.#rest = blocks.pop()!
    for (const block of blocks) {
      const fields = Object.fromEntries(block.split('\n').map((line) => line.split(/: ?(.*)/s)))
      this.id = fields.id ?? this.id
      if (fields.data !== undefined)
        this.events.push({ type: fields.event ?? 'message', data: JSON.parse(fields.data), id: this.id })
    }
  }

  dropIncomplete(): void {
    this.#rest = ''
  }

  of(type: string): unknown[] {
    return this.events.filter((event) => event.type === type).map(({ data }) => data)
  }

  get values(): string[] {
    return this.of('message').map(({ value }) => value)
  }
}
