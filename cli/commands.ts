/**
 * The list of commands, with their summaries for the top-level help. Each command is in its own file, which
 * is loaded when its name is on the command line. That file loads the broker or the client only when the
 * command runs, so `--help` and shell completion need neither.
 */
import type { Command } from 'commander'
import type { Context } from './context.ts'

export interface CommandEntry {
  readonly name: string
  readonly summary: string
  readonly isHidden?: true
  readonly load: (context: Context) => Promise<Command>
}

/** The hidden command that completion scripts call. */
export const COMPLETE_COMMAND = '__complete'

export const COMMANDS: readonly CommandEntry[] = [
  {
    name: 'start',
    summary: 'run a broker',
    load: async (context) => (await import('./server/start.ts')).startCommand(context),
  },
  {
    name: 'topic',
    summary: 'create, list, describe, alter, reassign, trim and delete topics',
    load: async (context) => (await import('./topic/topic.ts')).topicCommand(context),
  },
  {
    name: 'group',
    summary: 'list, describe, seek and delete consumer groups',
    load: async (context) => (await import('./group/group.ts')).groupCommand(context),
  },
  {
    name: 'queue',
    summary: 'inspect and configure work queues, and redrive dead letters',
    load: async (context) => (await import('./queue/queue.ts')).queueCommand(context),
  },
  {
    name: 'schedule',
    summary: 'list and remove schedules',
    load: async (context) => (await import('./schedule/schedule.ts')).scheduleCommand(context),
  },
  {
    name: 'schema',
    summary: 'list, register, check, compare, delete and import schemas',
    load: async (context) => (await import('./schema/schema.ts')).schemaCommand(context),
  },
  {
    name: 'transaction',
    summary: 'list, describe and abort transactions',
    load: async (context) => (await import('./transaction/transaction.ts')).transactionCommand(context),
  },
  {
    name: 'kv',
    summary: 'read, write and watch keys; list locks and leases',
    load: async (context) => (await import('./keys/kv.ts')).kvCommand(context),
  },
  {
    name: 'lock',
    summary: 'run a command while holding a lock',
    load: async (context) => (await import('./keys/lock.ts')).lockCommand(context),
  },
  {
    name: 'broker',
    summary: 'list, describe, configure and decommission brokers',
    load: async (context) => (await import('./cluster/broker.ts')).brokerCommand(context),
  },
  {
    name: 'cluster',
    summary: 'check, balance, resize and configure the cluster',
    load: async (context) => (await import('./cluster/cluster.ts')).clusterCommand(context),
  },
  {
    name: 'user',
    summary: 'manage users and passwords',
    load: async (context) => (await import('./security/user.ts')).userCommand(context),
  },
  {
    name: 'token',
    summary: 'create scoped tokens for browsers',
    load: async (context) => (await import('./security/token.ts')).tokenCommand(context),
  },
  {
    name: 'acl',
    summary: 'add, list and remove ACLs',
    load: async (context) => (await import('./security/acl.ts')).aclCommand(context),
  },
  {
    name: 'quota',
    summary: 'set, list and remove client quotas',
    load: async (context) => (await import('./security/quota.ts')).quotaCommand(context),
  },
  {
    name: 'apply',
    summary: 'declare topics, queues, users, ACLs and quotas in a file',
    load: async (context) => (await import('./apply/apply.ts')).applyCommand(context),
  },
  {
    name: 'produce',
    summary: 'write records from stdin or files to a topic',
    load: async (context) => (await import('./records/produce.ts')).produceCommand(context),
  },
  {
    name: 'consume',
    summary: 'read topics from the beginning, alone or in a group',
    load: async (context) => (await import('./records/consume.ts')).consumeCommand(context),
  },
  {
    name: 'tail',
    summary: 'show the last records of a topic and follow it',
    load: async (context) => (await import('./records/tail.ts')).tailCommand(context),
  },
  {
    name: 'backup',
    summary: 'save topics, configs and group positions to a directory',
    load: async (context) => (await import('./backup/backup.ts')).backupCommand(context),
  },
  {
    name: 'restore',
    summary: 'verify a backup and restore it to a cluster',
    load: async (context) => (await import('./backup/restore.ts')).restoreCommand(context),
  },
  {
    name: 'mirror',
    summary: 'copy another cluster with its offsets, and switch to the copy',
    load: async (context) => (await import('./mirror/mirror.ts')).mirrorCommand(context),
  },
  {
    name: 'salvage',
    summary: 'list set-aside data and copy its records to a new topic',
    load: async (context) => (await import('./salvage/salvage.ts')).salvageCommand(context),
  },
  {
    name: 'dump',
    summary: 'print the batches of a segment file',
    load: async (context) => (await import('./records/dump.ts')).dumpCommand(context),
  },
  {
    name: 'verify',
    summary: 'check the data directory of a stopped broker',
    load: async (context) => (await import('./records/verify.ts')).verifyCommand(context),
  },
  {
    name: 'config',
    summary: 'explain the settings of a broker',
    load: async (context) => (await import('./server/config.ts')).configCommand(context),
  },
  {
    name: 'profile',
    summary: 'manage named connection profiles',
    load: async (context) => (await import('./profile/profile.ts')).profileCommand(context),
  },
  {
    name: 'bench',
    summary: 'measure throughput and latency of a cluster',
    load: async (context) => (await import('./bench/bench.ts')).benchCommand(context),
  },
  {
    name: 'demo',
    summary: 'watch a local cluster survive the loss of its leader',
    load: async (context) => (await import('./demo/demo.ts')).demoCommand(context),
  },
  {
    name: 'completion',
    summary: 'print a completion script for your shell',
    load: async (context) => (await import('./completion.ts')).completionCommand(context),
  },
  {
    name: COMPLETE_COMMAND,
    summary: 'list completions for a command line',
    isHidden: true,
    load: async (context) => (await import('./completion.ts')).completeCommand(context),
  },
]
