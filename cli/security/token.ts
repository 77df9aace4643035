/** `millrace token create`: prints a scoped token. No broker is contacted. */
import { Command } from 'commander'
import type { TokenOperation } from '../../src/index.ts'
import { parseDuration } from '../arguments.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { ProfileStore } from '../profile/profile-store.ts'
import { readSecretFile } from './secret-input.ts'

interface TokenFlags {
  readonly topic: readonly string[]
  readonly key?: readonly string[]
  readonly group?: readonly string[]
  readonly transactionalId?: readonly string[]
  readonly operation?: readonly string[]
  readonly lifetime?: number
  readonly secretFile?: string
  readonly profile?: string
}

export function tokenCommand(context: Context): Command {
  const token = new Command('token').description(
    'Create short-lived tokens that are limited to named topics and groups.',
  )
  token
    .command('create')
    .summary('print a new scoped token')
    .description(
      'Print a new scoped token. Repeat a flag to list several names; a name that ends with * is a prefix.',
    )
    .argument('<user>', 'the user whose ACLs and quotas apply')
    .requiredOption('--topic <name>', 'allow this topic', collect)
    .option('--key <key>', 'allow only event streams of this exact record key', collect)
    .option('--group <name>', 'allow this consumer group', collect)
    .option('--transactional-id <name>', 'allow this transactional ID', collect)
    .option('--operation <name>', 'allow this operation, such as write (default: read)', collect)
    .option('--lifetime <time>', 'from 1s to 24h (default: 5m)', parseDuration)
    .option(
      '--secret-file <file>',
      "one of the brokers' sasl.token.secrets (default: $MILLRACE_TOKEN_SECRET)",
    )
    .option('--profile <name>', "use a profile's tokenSecret")
    .action(async (user: string, flags: TokenFlags) => {
      const { createToken } = await import('../../src/index.ts')
      const operations = flags.operation?.flatMap((names) =>
        names.toUpperCase().replaceAll('-', '_').split(','),
      )
      const created = await createToken({
        secret: await findSecret(context, flags),
        user,
        topics: flags.topic.map(toResource),
        ...(flags.key !== undefined && { keys: flags.key }),
        groups: flags.group?.map(toResource),
        transactionalIds: flags.transactionalId?.map(toResource),
        operations: operations as TokenOperation[] | undefined,
        lifetimeMs: flags.lifetime,
      })
      await context.out.line(created)
    })
  return token
}

function toResource(name: string): string | { prefix: string } {
  return name.endsWith('*') ? { prefix: name.slice(0, -1) } : name
}

function collect(name: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, name]
}

async function findSecret(context: Context, { secretFile, profile }: TokenFlags): Promise<string> {
  const { MILLRACE_TOKEN_SECRET, MILLRACE_PROFILE } = context.environment
  if (secretFile !== undefined) return readSecretFile('secret', secretFile)
  if (profile === undefined && MILLRACE_TOKEN_SECRET) return MILLRACE_TOKEN_SECRET
  const store = await ProfileStore.load(context)
  const name = profile ?? MILLRACE_PROFILE ?? store.current
  const secret = name === null ? undefined : store.get(name).tokenSecret
  if (secret !== undefined) return secret
  throw new CommandError(
    EXIT.usage,
    'Cannot create a token: no secret was given',
    "Pass one of the brokers' sasl.token.secrets in --secret-file or MILLRACE_TOKEN_SECRET",
  )
}
