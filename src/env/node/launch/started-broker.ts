/** The line that `millrace start --output json` prints once the broker serves. */

export interface StartedBroker {
  readonly version: string
  readonly pid: number
  readonly clusterId: string
  readonly nodeId: number
  readonly isDedicatedController?: true
  /** Set if the first listener requires TLS or authentication. */
  readonly isSecured?: true
  readonly listeners: readonly {
    readonly name: string
    readonly host: string
    readonly port: number
    /** The `host:port` for Kafka clients over TCP, or null if the listener does not serve them. */
    readonly bootstrap: string | null
    /** The URL for WebSocket clients, or null if the listener does not serve them. */
    readonly url: string | null
  }[]
  /** The web console; null if it is off or no listener serves it. */
  readonly consoleUrl: string | null
  /** Null when everything is in memory. */
  readonly dataDirectory: string | null
  /** Default of new topics: `disk`, `os` or `memory`. */
  readonly durability: string
  /** With `--processes`: every process. `pid` is then the supervisor's, and the other fields are those of the first. */
  readonly brokers?: readonly StartedBroker[]
}
