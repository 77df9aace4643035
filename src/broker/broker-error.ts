/**
 * The errors of starting and stopping a broker, for the cases in which no component has an error of its own.
 *
 * - `BROKER_NOT_REGISTERED`: the controller rejected the broker.
 * - `BROKER_REFUSED`: the cluster's nodes reject this node's connections, for a reason that is not transient.
 * - `BROKER_CLUSTER_UNCLEAR`: the settings do not specify enough about the cluster to join.
 * - `BROKER_RUNTIME_TOO_OLD`: this version of Node lacks something that a broker needs.
 * - `BROKER_START_ABORTED`: the caller aborted the start.
 * - `BROKER_KILLED`: `kill` was called, as in a test of how the other brokers react.
 * - `BROKER_REPLACED`: the cluster no longer knows this process: another process has its id, or the id was
 *   removed.
 * - `BROKER_NOT_CLOSED_CLEANLY`: the broker has stopped, but could not save some state, which the message
 *   names.
 */
export class BrokerError extends Error {
  override readonly name = 'BrokerError'
  readonly code:
    | 'BROKER_NOT_REGISTERED'
    | 'BROKER_REFUSED'
    | 'BROKER_CLUSTER_UNCLEAR'
    | 'BROKER_RUNTIME_TOO_OLD'
    | 'BROKER_START_ABORTED'
    | 'BROKER_KILLED'
    | 'BROKER_REPLACED'
    | 'BROKER_NOT_CLOSED_CLEANLY'

  constructor(code: BrokerError['code'], message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
