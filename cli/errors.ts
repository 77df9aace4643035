/**
 * Converts a thrown value to what the user sees: one sentence on what happened, one on what to do next, and the exit code.
 * It uses only `code` and `message`, so that no error class has to be loaded to describe an error.
 *
 * An error without a known code is treated as a bug in this program, and its stack is shown for the bug report.
 */
import { FILE_BUSY_HINT } from '../src/internal.ts'
import { EXIT, type ExitCode } from './exit-codes.ts'
import { printable, type Terminal } from './terminal/terminal.ts'

/** The error for failures that a command detects itself. `advice` is a sentence without a final period. */
export class CommandError extends Error {
  override readonly name = 'CommandError'
  readonly code = 'COMMAND_FAILED'
  readonly exitCode: ExitCode
  readonly advice: string | null

  constructor(exitCode: ExitCode, message: string, advice: string | null = null, options?: ErrorOptions) {
    super(message, options)
    this.exitCode = exitCode
    this.advice = advice
  }
}

export interface Described {
  readonly message: string
  readonly advice: string | null
  readonly exitCode: ExitCode
  /** The stack trace if the error is a bug in this program, and otherwise null. */
  readonly stack: string | null
  /** The message lists one error per line. In any other message, a newline is data and is escaped. */
  readonly isList?: true
}

interface Rule {
  readonly exitCode: ExitCode
  readonly advice?: string
}

const START_ADVICE =
  'Start a broker with `millrace start`, or set its address with -b HOST:PORT or MILLRACE_BOOTSTRAP'

/** The exit code and advice for each error code that the broker, the client and the adapters document. */
const RULES: ReadonlyMap<string, Rule> = new Map<string, Rule>([
  ['CLIENT_CANNOT_CONNECT', { exitCode: EXIT.cannotConnect, advice: START_ADVICE }],
  ['CLIENT_DISCONNECTED', { exitCode: EXIT.cannotConnect, advice: 'Check the broker log, then retry' }],
  [
    'CLIENT_TIMED_OUT',
    { exitCode: EXIT.failed, advice: 'The broker did not respond in time; check its log' },
  ],
  ['CLIENT_BAD_ARGUMENT', { exitCode: EXIT.usage }],
  [
    'CLIENT_UNSUPPORTED_BY_BROKER',
    { exitCode: EXIT.failed, advice: 'The broker does not support an API that this command needs' },
  ],
  [
    'CLIENT_DELIVERY_TIMED_OUT',
    { exitCode: EXIT.failed, advice: 'The record may still have been written; check with `millrace tail`' },
  ],
  [
    'CLIENT_DELIVERY_UNKNOWN',
    { exitCode: EXIT.failed, advice: 'The record may still have been written; check with `millrace tail`' },
  ],
  [
    'CLIENT_LOG_TRUNCATED',
    { exitCode: EXIT.failed, advice: 'Restart from the first record with --from earliest' },
  ],
  [
    'CLIENT_CORRUPT_BATCH',
    { exitCode: EXIT.failed, advice: 'Stop the broker and check its files with `millrace verify`' },
  ],
  [
    'CLIENT_PROTOCOL_VIOLATED',
    { exitCode: EXIT.failed, advice: 'Is that address a Kafka or Millrace broker?' },
  ],
  ['CLIENT_CLOSED', { exitCode: EXIT.failed }],
  ['CLIENT_ABORTED', { exitCode: EXIT.interrupted }],

  [
    'UNKNOWN_TOPIC_OR_PARTITION',
    { exitCode: EXIT.notFound, advice: 'List the topics with `millrace topic list`' },
  ],
  ['UNKNOWN_TOPIC_ID', { exitCode: EXIT.notFound, advice: 'List the topics with `millrace topic list`' }],
  [
    'TOPIC_ALREADY_EXISTS',
    {
      exitCode: EXIT.failed,
      advice: 'Use --if-not-exists to accept an existing topic, or choose another name',
    },
  ],
  [
    'INVALID_TOPIC_EXCEPTION',
    {
      exitCode: EXIT.usage,
      advice: 'A name has 1 to 249 ASCII letters, digits, dots, underscores and dashes, and is not . or ..',
    },
  ],
  ['INVALID_PARTITIONS', { exitCode: EXIT.usage }],
  [
    'INVALID_REPLICATION_FACTOR',
    { exitCode: EXIT.usage, advice: 'The replication factor cannot exceed the number of brokers' },
  ],
  ['INVALID_CONFIG', { exitCode: EXIT.usage }],
  ['INVALID_REQUEST', { exitCode: EXIT.usage }],
  ['POLICY_VIOLATION', { exitCode: EXIT.failed }],
  [
    'OFFSET_OUT_OF_RANGE',
    {
      exitCode: EXIT.failed,
      advice: 'Check the offsets with `millrace topic describe`; reset a group with `millrace group seek`',
    },
  ],
  [
    'NOT_ENOUGH_REPLICAS',
    {
      exitCode: EXIT.failed,
      advice: 'Fewer replicas are in sync than min.insync.replicas requires; start the missing brokers',
    },
  ],
  [
    'PREFERRED_LEADER_NOT_AVAILABLE',
    {
      exitCode: EXIT.failed,
      advice: 'Start that broker, or wait until it has caught up: `millrace cluster health`',
    },
  ],
  [
    'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    {
      exitCode: EXIT.failed,
      advice: 'Start a broker that holds a replica: `millrace cluster health` names them',
    },
  ],
  [
    'INVALID_REPLICA_ASSIGNMENT',
    {
      exitCode: EXIT.usage,
      advice: 'List the brokers with `millrace broker list`, and the replicas with `millrace topic describe`',
    },
  ],
  [
    'BROKER_ID_NOT_REGISTERED',
    { exitCode: EXIT.notFound, advice: 'List the brokers with `millrace broker list`' },
  ],
  [
    'NOT_CONTROLLER',
    { exitCode: EXIT.failed, advice: 'No controller is active: see `millrace cluster health`' },
  ],
  [
    'MESSAGE_TOO_LARGE',
    { exitCode: EXIT.failed, advice: 'Raise max.message.bytes of the topic with `millrace topic alter`' },
  ],
  [
    'RECORD_LIST_TOO_LARGE',
    { exitCode: EXIT.failed, advice: 'Raise max.message.bytes of the topic with `millrace topic alter`' },
  ],

  ['GROUP_ID_NOT_FOUND', { exitCode: EXIT.notFound, advice: 'List the groups with `millrace group list`' }],
  [
    'TRANSACTIONAL_ID_NOT_FOUND',
    { exitCode: EXIT.notFound, advice: 'List the IDs with `millrace transaction list`' },
  ],
  [
    'INCONSISTENT_GROUP_PROTOCOL',
    {
      exitCode: EXIT.failed,
      advice:
        'The members of the group use an assignor of their own, as Kafka Streams does. Use another group name',
    },
  ],
  ['INVALID_GROUP_ID', { exitCode: EXIT.usage, advice: 'A group name must not be empty' }],
  [
    'NON_EMPTY_GROUP',
    {
      exitCode: EXIT.failed,
      advice: 'Stop the members first; a killed member remains until its session expires (45 s by default)',
    },
  ],
  [
    'CLIENT_NOT_A_MEMBER',
    {
      exitCode: EXIT.failed,
      advice: 'Run the command again to resume from the committed offsets',
    },
  ],
  [
    'COORDINATOR_LOAD_IN_PROGRESS',
    { exitCode: EXIT.failed, advice: 'The coordinator is still loading offsets; retry shortly' },
  ],
  [
    'COORDINATOR_NOT_AVAILABLE',
    {
      exitCode: EXIT.failed,
      advice: 'A partition of __consumer_offsets has no leader: see `millrace cluster health`',
    },
  ],
  [
    'GROUP_MAX_SIZE_REACHED',
    { exitCode: EXIT.failed, advice: 'List the members with `millrace group describe`' },
  ],

  [
    'SASL_AUTHENTICATION_FAILED',
    { exitCode: EXIT.notAuthorised, advice: 'Check --username and the password, --token-file, or --profile' },
  ],
  [
    'UNSUPPORTED_SASL_MECHANISM',
    { exitCode: EXIT.notAuthorised, advice: 'Choose another with --sasl-mechanism' },
  ],
  [
    'ILLEGAL_SASL_STATE',
    { exitCode: EXIT.notAuthorised, advice: 'Connect without credentials, or to a SASL listener' },
  ],
  ['SECURITY_DISABLED', { exitCode: EXIT.notAuthorised }],
  ['UNACCEPTABLE_CREDENTIAL', { exitCode: EXIT.usage }],
  ['RESOURCE_NOT_FOUND', { exitCode: EXIT.notFound }],

  [
    'OUTCOME_UNKNOWN',
    { exitCode: EXIT.failed, advice: 'It may have been applied; check with `millrace kv get`' },
  ],
  ['TOO_LARGE', { exitCode: EXIT.usage }],
  ['STORE_FULL', { exitCode: EXIT.failed }],
  ['LEASE_EXPIRED', { exitCode: EXIT.failed }],
  ['REVISION_COMPACTED', { exitCode: EXIT.failed, advice: 'Start again with `millrace kv watch --initial`' }],
  ['LOCK_BUSY', { exitCode: EXIT.failed, advice: 'See who holds it with `millrace kv locks`' }],
  ['LOCK_LOST', { exitCode: EXIT.failed }],

  ['VOTER_NOT_FOUND', { exitCode: EXIT.notFound, advice: 'List the voters with `millrace cluster quorum`' }],
  [
    'DUPLICATE_VOTER',
    {
      exitCode: EXIT.failed,
      advice: 'If its data directory is lost: `millrace cluster quorum remove ID`, then `add ID`',
    },
  ],

  ['NETWORK_ADDRESS_IN_USE', { exitCode: EXIT.failed, advice: 'Choose another port with --port' }],
  [
    'NETWORK_NO_ACCESS',
    { exitCode: EXIT.notAuthorised, advice: 'Ports below 1024 need a privilege: choose another with --port' },
  ],
  ['NETWORK_BAD_ADDRESS', { exitCode: EXIT.usage }],
  ['NETWORK_UNREACHABLE', { exitCode: EXIT.cannotConnect, advice: START_ADVICE }],
  ['NETWORK_TIMED_OUT', { exitCode: EXIT.cannotConnect, advice: START_ADVICE }],
  ['NETWORK_REFUSED_BY_PEER', { exitCode: EXIT.cannotConnect }],
  [
    'NETWORK_TLS_FAILED',
    { exitCode: EXIT.cannotConnect, advice: 'Check --tls, --tls-ca, --tls-cert and --tls-key' },
  ],
  ['NETWORK_FAILED', { exitCode: EXIT.failed }],

  [
    'FILE_LOCKED',
    { exitCode: EXIT.failed, advice: 'Stop that process, or choose another directory with --data-dir' },
  ],
  [
    'FILE_LOCK_LOST',
    {
      exitCode: EXIT.failed,
      advice:
        'If the directory was renamed, restart with its new path in --data-dir; the logs are checked at startup. If it was removed, restart with an empty one',
    },
  ],
  ['FILE_NOT_FOUND', { exitCode: EXIT.notFound }],
  [
    'FILE_NO_ACCESS',
    {
      exitCode: EXIT.notAuthorised,
      advice: 'Run it as the user that owns the files, on a volume that is not read-only',
    },
  ],
  ['FILE_NO_SPACE', { exitCode: EXIT.failed, advice: 'Free space on that volume, then start again' }],
  ['FILE_TOO_MANY_OPEN', { exitCode: EXIT.failed, advice: 'Raise the limit of open files (ulimit -n)' }],
  ['FILE_IO', { exitCode: EXIT.failed, advice: 'Check the kernel log for disk errors (dmesg)' }],
  ['FILE_EXISTS', { exitCode: EXIT.failed }],
  ['FILE_NOT_EMPTY', { exitCode: EXIT.failed }],

  ['CONFIG_UNKNOWN', { exitCode: EXIT.usage, advice: 'See all settings with `millrace config explain`' }],
  ['CONFIG_INVALID', { exitCode: EXIT.usage }],

  [
    'LOG_CORRUPT',
    { exitCode: EXIT.failed, advice: 'Locate the damage with `millrace verify`; nothing was changed' },
  ],
  [
    'LOG_DIRECTORY_MISMATCH',
    { exitCode: EXIT.failed, advice: 'Choose the directory that belongs to this broker with --data-dir' },
  ],
  [
    'LOG_DIRECTORY_FAILED',
    {
      exitCode: EXIT.failed,
      advice: 'Check the kernel log for disk errors (dmesg), then restart; the logs are checked at startup',
    },
  ],
  [
    'QUORUM_FAILED',
    {
      exitCode: EXIT.failed,
      advice: 'Check the kernel log for disk errors (dmesg), then restart; the logs are checked at startup',
    },
  ],
  [
    'QUORUM_FOREIGN_LOG',
    {
      exitCode: EXIT.failed,
      advice:
        'This node formed its own cluster because its controller.quorum.voters named no other node. List all voters there and restart with an empty --data-dir. Records written only to this node remain in the old directory',
    },
  ],
  [
    'QUORUM_LEADER_LOST_LOG',
    {
      exitCode: EXIT.failed,
      advice:
        'Start the only voter with its current data directory. If that is lost, stop the other brokers, replace __cluster_metadata-0 in its --data-dir with a copy from one of them, run `millrace cluster quorum recover` on it, and start all brokers',
    },
  ],
  [
    'BROKER_NOT_CLOSED_CLEANLY',
    {
      exitCode: EXIT.failed,
      advice: 'Free space on that volume if it is full; nothing acknowledged is lost',
    },
  ],
  ['LOG_WRONG_TOPIC', { exitCode: EXIT.failed }],
  ['LOG_FAILED', { exitCode: EXIT.failed }],
  [
    'LOG_NO_SPACE',
    {
      exitCode: EXIT.failed,
      advice: 'Free space on that volume or raise the limit of open files (ulimit -n), then start again',
    },
  ],
])

/** Matches the protocol's authorization errors, which all get the same exit code and advice. */
const NOT_AUTHORISED = /_AUTHORIZATION_FAILED$/
/** Matches the error codes of the protocol, the client and the log. These are expected failures, not bugs in this program. */
const KNOWN_CODE = /^[A-Z][A-Z0-9]*(_[A-Z0-9]+)+$/
/** The maximum depth to which a chain of `cause` errors is followed. */
const CAUSES_MAX = 10
/** Matches the codes of Node's system errors, such as `ENOENT`. */
const SYSTEM_CODE = /^E[A-Z0-9]{2,}$/

const SYSTEM_RULES: ReadonlyMap<string, Rule> = new Map<string, Rule>([
  ['ENOENT', { exitCode: EXIT.notFound }],
  ['EACCES', { exitCode: EXIT.notAuthorised }],
  ['EPERM', { exitCode: EXIT.notAuthorised }],
])

/** @param thrown - Any thrown value, not necessarily an `Error`. */
export function describeError(thrown: unknown): Described {
  if (thrown instanceof CommandError) {
    return { message: thrown.message, advice: thrown.advice, exitCode: thrown.exitCode, stack: null }
  }
  if (!(thrown instanceof Error)) {
    return { message: `Failed: ${String(thrown)}`, advice: null, exitCode: EXIT.failed, stack: null }
  }
  const error = plainestOf(thrown)
  const rule = ruleFor(codeOf(error.cause) === 'NETWORK_TLS_FAILED' ? 'NETWORK_TLS_FAILED' : codeOf(error))
  if (rule === null) return fault(error)
  const { exitCode } = rule
  const advice = adviceForCause(error) ?? rule.advice ?? null
  if (codeOf(error).startsWith('CONFIG_'))
    return { message: error.message, advice, exitCode, stack: null, isList: true }
  return { message: error.message, advice, exitCode, stack: null }
}

const CORRUPT_CODES = ['LOG_CORRUPT', 'QUORUM_LOG_CORRUPT', 'QUORUM_STATE_CORRUPT']

/** Returns specific advice for causes that need a different remedy than is usual for their error code. */
function adviceForCause(error: Error): string | null {
  const code = codeOf(error)
  if (code === 'CLIENT_CANNOT_CONNECT' && error.message.endsWith('a request timed out'))
    return 'A broker accepts connections but does not respond; it may be waiting for a majority of the voters. See its log and its /readyz'
  if (error.message.includes('the certificate is for another host name'))
    return "Add this address to the broker's certificate, or connect by a name that it has"
  if (isCausedByBusyFile(error))
    return 'Close that program, or exclude the directory from virus scans and syncing, then start again'
  if (CORRUPT_CODES.includes(code) && /^Cannot (?!recover).*__cluster_metadata-0/.test(error.message))
    return 'If the other voters have a controller, move __cluster_metadata-0 out of the data directory and start again. Otherwise see `millrace cluster quorum recover --help`'
  return null
}

function isCausedByBusyFile(error: Error): boolean {
  let cause: unknown = error
  for (let depth = 0; cause instanceof Error && depth < CAUSES_MAX; cause = cause.cause, depth++)
    if (cause.message.includes(FILE_BUSY_HINT)) return true
  return false
}

/**
 * Returns the root cause of an error if that cause is a removed data directory or a feature level that is too new. The wrapping
 * log or quorum error would wrongly suggest a disk fault.
 */
function plainestOf(error: Error): Error {
  let cause: unknown = error
  for (let depth = 0; cause instanceof Error && depth < CAUSES_MAX; cause = cause.cause, depth++)
    if (codeOf(cause) === 'FILE_LOCK_LOST' || cause.message.endsWith('Run a newer release')) return cause
  return error
}

/** The stable code of an error, or an empty text. */
export function codeOf(thrown: unknown): string {
  const code: unknown = thrown instanceof Error && 'code' in thrown ? thrown.code : ''
  return typeof code === 'string' ? code : ''
}

/** Writes an error the way all commands do. */
export async function printError(err: Terminal, described: Described): Promise<void> {
  for (const message of described.isList ? described.message.split('\n') : [described.message])
    await err.line(`${err.style('red', 'error:')} ${printable(message)}`)
  if (described.advice !== null) await err.line(`  ${err.style('dim', printable(described.advice))}`)
  if (described.stack !== null) await err.line(described.stack)
}

function ruleFor(code: string): Rule | null {
  const rule = RULES.get(code) ?? SYSTEM_RULES.get(code)
  if (rule !== undefined) return rule
  if (NOT_AUTHORISED.test(code)) {
    return { exitCode: EXIT.notAuthorised, advice: 'Ask the cluster administrator for permission' }
  }
  return KNOWN_CODE.test(code) || SYSTEM_CODE.test(code) ? { exitCode: EXIT.failed } : null
}

function fault(error: Error): Described {
  return {
    message: `${error.message || error.name} (this is a bug in Millrace)`,
    advice: 'Please report it with the command and the stack trace below',
    exitCode: EXIT.failed,
    stack: printableLines(error.stack ?? String(error)),
  }
}

function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n')
}
