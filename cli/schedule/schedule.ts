/** `millrace schedule list` and `remove`. */
import { Command } from 'commander'
import { findOverdueSchedules } from '../../src/health/schedule-notes.ts'
import { text, type ScheduleDescription } from '../../src/index.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'

interface RemoveOptions extends ConnectOptions {
  readonly yes?: boolean
}

const COLUMNS: readonly Column<ScheduleDescription>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'name', title: 'SCHEDULE', value: ({ name }) => name, style: () => 'bold' },
  { name: 'lastTickMs', title: 'LAST TICK', value: ({ lastTickMs }) => lastTickMs, unit: 'time' },
  { name: 'createdMs', title: 'CREATED', value: ({ createdMs }) => createdMs, unit: 'time' },
]

/** The further columns of a list that has stored schedules. */
const STORED_COLUMNS: readonly Column<ScheduleDescription>[] = [
  { name: 'cron', title: 'CRON', value: ({ cron }) => cron ?? null },
  { name: 'everyMs', title: 'EVERY', value: ({ everyMs }) => everyMs ?? null, unit: 'ms' },
  { name: 'timeZone', title: 'ZONE', value: ({ timeZone }) => timeZone ?? null },
  { name: 'overlap', title: 'OVERLAP', value: ({ overlap }) => overlap ?? null },
  { name: 'nextTickMs', title: 'NEXT TICK', value: ({ nextTickMs }) => nextTickMs ?? null, unit: 'time' },
  { name: 'missed', title: 'MISSED', value: ({ missed }) => missed ?? null, isDetail: true },
  {
    name: 'priority',
    title: 'PRIORITY',
    value: ({ jobOptions }) => jobOptions?.priority ?? null,
    isDetail: true,
  },
  { name: 'value', title: 'VALUE', value: ({ value }) => text.deserialize(value ?? null), isDetail: true },
  { name: 'overdue', title: 'OVERDUE', value: ({ overdue }) => overdue ?? null, isDetail: true },
]

export function scheduleCommand(context: Context): Command {
  return new Command('schedule')
    .description('List and remove the schedules that applications have started or stored')
    .addCommand(listCommand(context))
    .addCommand(removeCommand(context))
}

function listCommand(context: Context): Command {
  const command = new Command('list')
    .summary('list schedules with their ticks')
    .description(
      'List the schedules, whether or not an instance runs them. One that has had no tick shows when it was CREATED. ' +
        'A stored schedule also shows its definition and its NEXT TICK, and its queue as TOPIC.',
    )
    .argument('[topic]', 'only those that send to this topic, or are stored in this queue')
  addOutputOption(command)
  return addConnectOptions(command).action((topic: string | undefined, options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const { out } = context
      const schedules = await client.listSchedules({ topic })
      const whenEmpty = 'There are no schedules; an application stores one with jobs.setSchedule()'
      const hasStored = schedules.some(({ overlap }) => overlap !== undefined)
      const columns = hasStored ? [...COLUMNS, ...STORED_COLUMNS] : COLUMNS
      await printRows(out, outputFormat(options.output, out), columns, schedules, whenEmpty)
      for (const { message, advice } of findOverdueSchedules(schedules))
        await context.err.note(printable(`${message}. ${advice}`))
    }),
  )
}

function removeCommand(context: Context): Command {
  const command = new Command('remove')
    .summary('remove a schedule, and stop its instances')
    .description(
      'Remove a schedule. Its running instances stop, and the jobs that it has sent remain. An application that starts it again ' +
        'creates it again.',
    )
    .argument('<topic>', 'the topic that it sends to, or its queue')
    .argument('<name>', 'schedule name')
    .addOption(yesOption())
  return addConnectOptions(command).action((topic: string, name: string, options: RemoveOptions) =>
    withClient(context, options, async (client) => {
      const subject = `schedule ${printable(name)} of topic ${printable(topic)}`
      await requireConfirmation(context, options, {
        action: 'remove the schedule',
        effect: `This removes ${subject}`,
      })
      if (!(await client.removeSchedule(topic, name)))
        throw new CommandError(
          EXIT.notFound,
          `Cannot remove ${subject}: it does not exist`,
          'List the schedules with `millrace schedule list`',
        )
      await context.out.line(`Removed ${subject}`)
    }),
  )
}
