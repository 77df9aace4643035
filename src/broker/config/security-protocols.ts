/** Assigns a security protocol to each listener, and finds the listener that carries the traffic between nodes. */
import { quote, splitList } from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSettings } from './given-setting.ts'
import {
  SECURITY_PROTOCOLS,
  usesTls,
  type ListenerSecurity,
  type ListenerSpec,
  type SecurityProtocol,
} from './listener-spec.ts'

export const MAP_KEY = 'listener.security.protocol.map'

export class SecurityProtocols {
  readonly #given: GivenSettings
  readonly #report: ConfigReport
  readonly #controllerNames: readonly string[]
  readonly #mapped = new Map<string, SecurityProtocol>()

  constructor(given: GivenSettings, controllerNames: readonly string[], report: ConfigReport) {
    this.#given = given
    this.#report = report
    this.#controllerNames = controllerNames
    for (const pair of splitList(given.get(MAP_KEY)?.value.toUpperCase() ?? '')) {
      const [name = '', text = ''] = pair.split(':').map((part) => part.trim())
      const protocol = findProtocol(text)
      if (protocol !== undefined) this.#mapped.set(name, protocol)
      else
        report.reject(
          given.get(MAP_KEY)!,
          `${quote(pair)} is not NAME:PROTOCOL with one of ${SECURITY_PROTOCOLS.join(', ')}`,
        )
    }
  }

  /** The protocol that the map or the listener's name gives, if any. */
  written({ name, isKafkaStyle }: Pick<ListenerSpec, 'name' | 'isKafkaStyle'>): SecurityProtocol | undefined {
    const key = name.toUpperCase()
    return this.#mapped.get(key) ?? (isKafkaStyle === true ? findProtocol(key) : undefined)
  }

  assign<T extends Pick<ListenerSpec, 'name' | 'isKafkaStyle'>>(listener: T): T & ListenerSecurity {
    const name = listener.name.toUpperCase()
    const isKafkaStyle = listener.isKafkaStyle === true
    const securityProtocol = this.written(listener)
    // Once `listener.security.protocol.map` secures any listener, require an entry for this one, so that a misspelled name cannot
    // leave a listener unprotected.
    const mustBeMapped = isKafkaStyle
      ? !this.#controllerNames.includes(name)
      : [...this.#mapped].some(([key, protocol]) => protocol !== 'PLAINTEXT' && key !== protocol)
    const isInProcess = 'host' in listener && String(listener.host).endsWith('.in-process')
    if (securityProtocol === undefined && mustBeMapped && !isInProcess)
      this.#report.reject(
        this.#given.get('listeners') ?? this.#given.get(MAP_KEY)!,
        `listener ${listener.name} has no security protocol. Add ${name}:PLAINTEXT to ${MAP_KEY}, or another protocol`,
      )
    return securityProtocol === undefined || securityProtocol === 'PLAINTEXT'
      ? listener
      : { ...listener, securityProtocol }
  }

  /**
   * The listener that the addresses in `controller.quorum.voters` refer to.
   *
   * @param atVoterPort - The listener on the port of this node's own entry.
   */
  peerListener(
    listeners: readonly ListenerSpec[],
    atVoterPort: ListenerSpec | undefined,
  ): ListenerSecurity | undefined {
    const byName = this.#given.get('inter.broker.listener.name')
    const setting = byName ?? this.#given.get('security.inter.broker.protocol')
    const requested = setting?.value.toUpperCase()
    const interBroker = listeners.find(
      ({ name, securityProtocol = 'PLAINTEXT' }) =>
        requested === (byName === undefined ? securityProtocol : name.toUpperCase()),
    )
    // A node that is not a voter has no controller listener, but it connects to the voters' controller listeners.
    const [controller] = this.#controllerNames.map((name) => this.assign({ name, isKafkaStyle: true }))
    const chosen =
      atVoterPort ?? controller ?? interBroker ?? listeners.find(({ protocol }) => protocol !== 'kafka')
    // Do not require the inter-broker listener on a dedicated controller, which shares the brokers' settings but not their listeners.
    const isBroker = splitList(this.#given.get('process.roles')?.value ?? '').join() !== 'controller'
    if (setting !== undefined && interBroker === undefined && isBroker && requested !== 'PLAINTEXT')
      this.#report.reject(setting, `no listener matches ${quote(setting.value)}`)
    else if (
      setting !== undefined &&
      usesTls(interBroker) &&
      !usesTls(chosen) &&
      this.#hasOtherNodes(atVoterPort)
    )
      this.#report.reject(
        setting,
        `replication uses the addresses in controller.quorum.voters, and their listener ${chosen!.name} has no TLS. Use a TLS listener there too: on every node, map ${chosen!.name} to SSL in ${MAP_KEY} and set the keystore and truststore`,
      )
    return chosen
  }

  #hasOtherNodes(atVoterPort: ListenerSpec | undefined): boolean {
    const voters = splitList(this.#given.get('controller.quorum.voters')?.value ?? '')
    return voters.length > (atVoterPort === undefined ? 0 : 1)
  }
}

function findProtocol(text: string): SecurityProtocol | undefined {
  return SECURITY_PROTOCOLS.find((protocol) => protocol === text)
}
