/** `millrace cluster quorum add|remove ID`: changes who votes in the metadata quorum, one node at a time (KIP-853). */
import { Argument, Command } from 'commander'
import { parseBrokerId } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { counted } from '../terminal/format.ts'

interface VoterOptions extends ConnectOptions {
  readonly directory?: string
}

export function addVoterCommand(context: Context): Command {
  const command = new Command('add')
    .summary('add a voter to the metadata quorum')
    .description(
      'Add a running node to the voters of the metadata quorum. The command waits for it to catch up with the ' +
        'metadata log. A voter that lost its data directory must be removed first.',
    )
    .addArgument(nodeArgument())
    .option('--directory <id>', 'require this data directory id')
  return addConnectOptions(command).action((id: number, options: VoterOptions) =>
    withClient(context, options, async (client) => {
      const admin = client.admin()
      await admin.addVoter(id, directoryOf(options))
      const { voters } = await admin.describeQuorum()
      await context.out.line(`Node ${id} is now a voter: ${votersLeft(voters.length)}`)
    }),
  )
}

export function removeVoterCommand(context: Context): Command {
  const command = new Command('remove')
    .summary('remove a voter from the metadata quorum')
    .description(
      'Remove a running or lost node from the voters of the metadata quorum. It remains a broker. The command fails ' +
        'unless a majority of the remaining voters is running.',
    )
    .addArgument(nodeArgument())
    .option('--directory <id>', 'require this data directory id')
  return addConnectOptions(command).action((id: number, options: VoterOptions) =>
    withClient(context, options, async (client) => {
      const admin = client.admin()
      await admin.removeVoter(id, directoryOf(options))
      const { voters } = await admin.describeQuorum()
      await context.out.line(`Node ${id} is no longer a voter: ${votersLeft(voters.length)}`)
    }),
  )
}

/** Describes how many voters there are, and how many of them must run. */
export function votersLeft(count: number): string {
  return `${Math.floor(count / 2) + 1} of ${counted(count, 'voter')} must run`
}

function nodeArgument(): Argument {
  return new Argument('<id>', 'the node').argParser(parseBrokerId)
}

function directoryOf({ directory }: VoterOptions): { directoryId?: string } {
  return directory === undefined ? {} : { directoryId: directory }
}
