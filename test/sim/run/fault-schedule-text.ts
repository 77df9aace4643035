/** A seed's fault schedule in words, for whoever has to understand what a run was like. */
import { counted } from '../../../cli/terminal/format.ts'
import type { FaultSchedule } from '../generator/fault-schedule.ts'
import { wrapText } from './wrap.ts'

export function describeFaultSchedule(faultSchedule: FaultSchedule): string {
  const { brokers, founders, replicationFactor, minIsr, topics, partitions, producers, consumers, hasGroup } =
    faultSchedule
  const { calm } = faultSchedule
  const kinds = [...new Set(faultSchedule.acts.map(({ fault }) => fault))]
  const clients = [
    calm !== undefined
      ? counted(producers.length, 'producer')
      : `producers that give up after ${producers.map(({ deliveryTimeoutMs }) => deliveryTimeoutMs / 1000).join(', ')} s`,
    counted(consumers.length, 'consumer'),
    ...(hasGroup ? ['a group'] : []),
  ]
  return [
    `cluster    ${brokers} brokers${founders < brokers ? `, of which ${founders} votes at first` : ''}; ${counted(topics, 'topic')} of ${counted(partitions, 'partition')}, ${counted(replicationFactor, 'replica')}, min.insync.replicas ${minIsr}`,
    `clients    ${clients.join('; ')}`,
    calm !== undefined
      ? `calm       round trips of ${calm.roundTripMs} ms${calm.hasDistantClients ? ', also to clients' : ''}; syncs of ${calm.syncMs} ms; ${counted(faultSchedule.acts.length, 'planned stop')}`
      : `faults     ${counted(faultSchedule.acts.length, 'fault')}, one every ${faultSchedule.everyMs.join(' to ')} ms: ${kinds.join(', ')}`,
    `settings   ${Object.entries(faultSchedule.settings)
      .map(([name, value]) => `${name}=${value}`)
      .join(' ')}`,
  ]
    .flatMap((line) => wrapText(line, 11))
    .join('\n')
}
