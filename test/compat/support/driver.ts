/**
 * What a client must do to be tested, as one protocol of lines: a command in JSON on standard input, its answer on standard
 * output, one at a time. Clients of this process implement it as a class; the others by a program in their own language
 * (drivers/, go/, java/) that is given the settings as its one argument, in JSON:
 *
 *   settings  {"bootstrap": ["host:port", …], "protocol": "classic" | "consumer"}
 *   command   {"do": name, …arguments}
 *   answer    {"value": …}, or {"error": text} when the client could not
 *   end       of the input: the driver closes what it has open, and exits
 *
 * What a driver logs goes to standard error, and is shown when its test fails.
 */
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
export type CodecName = (typeof CODECS)[number]

export interface Settings {
  /** `host:port` of every broker. */
  readonly bootstrap: readonly string[]
  /** How its consumers form groups. */
  readonly protocol: 'classic' | 'consumer'
  /** Selects `read_committed` for `read`. Otherwise the client's default applies. */
  readonly readCommitted?: boolean
  /** Java only: the class of the classic protocol's assignor. */
  readonly assignor?: string
}

export interface SentRecord {
  readonly partition: number
  readonly value: string
  /** In ms since 1970. Only the Sarama and kafka-go drivers use it. */
  readonly timestamp?: number
}

export interface ReadRecord {
  readonly partition: number
  readonly offset: number
  readonly value: string
}

/** How to connect to a secured listener. Files are PEM. */
export interface Security {
  readonly address: string
  /** Without it, the connection is not encrypted. */
  readonly caFile?: string
  /** The client's private key, followed by its certificate. */
  readonly identityFile?: string
  readonly mechanism?: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512' | 'OAUTHBEARER'
  readonly username?: string
  readonly password?: string
  /** OAUTHBEARER: clients that implement the client credentials grant use `tokenUrl`; the others use `token`. */
  readonly tokenUrl?: string
  readonly token?: string
}

/** Implemented by the drivers of outages/, transactions.test.ts, share-groups.test.ts and security.test.ts. */
export interface OptionalCommands {
  /** Begins to read `count` partitions of a topic from their start, without a group. `take` returns the records. */
  assign: [args: { readonly topic: string; readonly count: number }, answer: null]
  /** Joins a share group. With `implicit`, the client accepts records by itself. */
  share_join: [
    args: { readonly group: string; readonly topic: string; readonly implicit: boolean },
    answer: null,
  ]
  /**
   * Handles at least `count` deliveries, and returns `<value> <delivery count>` of each once its acknowledgement is confirmed. The
   * value selects it: `release`, `reject`, `retry` (release once), `renew` (renew, then accept); any other is accepted.
   */
  share_work: [args: { readonly count: number }, answer: readonly string[]]
  share_leave: [args: object, answer: null]
  /** Closes all connections; later commands use these settings. */
  secure: [args: { readonly security: Security }, answer: null]
  /** Replaces the transactional producer and initializes it, which fences earlier producers with this ID. */
  txn_init: [args: { readonly id: string }, answer: null]
  /** Begins a transaction and waits until the records are acknowledged. */
  txn_send: [args: { readonly topic: string; readonly records: readonly SentRecord[] }, answer: null]
  txn_end: [args: { readonly commit: boolean }, answer: null]
  /** Joins a group, copies `count` records to `target` in one transaction with their offsets, and leaves. */
  txn_copy: [
    args: {
      readonly id: string
      readonly group: string
      readonly topic: string
      readonly target: string
      readonly count: number
      readonly commit: boolean
    },
    answer: null,
  ]
}

export type Commands = RequiredCommands & OptionalCommands

/** The arguments and the result of each command. */
export interface RequiredCommands {
  /** Connects, and answers what it found. */
  connect: [args: object, answer: { readonly version: string; readonly brokers: readonly number[] }]
  create_topic: [
    args: { readonly topic: string; readonly partitions: number; readonly replicas: number },
    answer: null,
  ]
  /** Answers with how many partitions a topic has; null when there is none of this name. */
  describe_topic: [args: { readonly topic: string }, answer: number | null]
  delete_topic: [args: { readonly topic: string }, answer: null]
  /**
   * Writes with `acks=all`, and answers with the offset of each record: -1 when it was acknowledged and the client does
   * not say where, null when it was not acknowledged.
   */
  produce: [
    args: {
      readonly topic: string
      readonly codec: CodecName
      readonly idempotent: boolean
      /** kafka-go only: writes one batch with `Conn` instead of `Writer`. */
      readonly lowLevel?: boolean
      readonly records: readonly SentRecord[]
    },
    answer: readonly (number | null)[],
  ]
  /** Reads `count` records of one partition without a group, from an offset or from a time in ms since 1970. */
  read: [
    args: {
      readonly topic: string
      readonly partition: number
      readonly from: { readonly offset: number } | { readonly time: number }
      readonly count: number
    },
    answer: readonly ReadRecord[],
  ]
  /** Joins a group, which begins at the earliest offset. Nothing is committed by itself. One group at a time. */
  join: [args: { readonly group: string; readonly topic: string; readonly count?: number }, answer: null]
  /** Waits until the member owns `count` partitions, at most `ms`, and answers with those it owns then. */
  owned: [args: { readonly count: number; readonly ms: number }, answer: readonly number[]]
  /** Waits for `count` records, at most `ms`, and answers with those that came. */
  take: [args: { readonly count: number; readonly ms: number }, answer: readonly ReadRecord[]]
  /** Commits what was taken. */
  commit: [args: object, answer: null]
  leave: [args: object, answer: null]
}

export interface Driver {
  do<Name extends keyof Commands>(name: Name, args: Commands[Name][0]): Promise<Commands[Name][1]>
  end(): Promise<void>
  /** What it logged. */
  readonly log: readonly string[]
}
