/** A seed's weather in words, for whoever has to understand what a life was like. */
import { counted } from '../../../cli/terminal/format.ts'
import type { Weather } from '../generator/weather.ts'
import { wrapText } from './wrap.ts'

export function describeWeather(weather: Weather): string {
  const { brokers, founders, replicationFactor, minIsr, topics, partitions, producers, consumers, hasGroup } =
    weather
  const { calm } = weather
  const kinds = [...new Set(weather.acts.map(({ fault }) => fault))]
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
      ? `calm       round trips of ${calm.roundTripMs} ms${calm.hasDistantClients ? ', also to clients' : ''}; syncs of ${calm.syncMs} ms; ${counted(weather.acts.length, 'planned stop')}`
      : `faults     ${counted(weather.acts.length, 'fault')}, one every ${weather.everyMs.join(' to ')} ms: ${kinds.join(', ')}`,
    `settings   ${Object.entries(weather.settings)
      .map(([name, value]) => `${name}=${value}`)
      .join(' ')}`,
  ]
    .flatMap((line) => wrapText(line, 11))
    .join('\n')
}
