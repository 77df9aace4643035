/**
 * Parses the voters of the metadata quorum in the setting `controller.quorum.voters`:
 *
 *   voters := '' | voter *( ',' voter )
 *   voter  := node id '@' host ':' port        an IPv6 address is written in brackets
 *
 * The setting lists the initial voters of a new cluster, and their addresses. Later changes of the voters are
 * in the metadata log.
 */
import { VOTERS_MAX } from '../../raft/voter-set.ts'

export interface QuorumVoter {
  readonly nodeId: number
  readonly host: string
  /** The port of a listener that accepts WebSocket connections: 1 to 65,535. */
  readonly port: number
}

const VOTER = /^(\d{1,10})@(\[[0-9a-fA-F:.]+\]|[^[\]:/@,\s]{1,253}):(\d{1,5})$/
const NODE_ID_MAX = 0x7fff_ffff
const PORT_MAX = 65_535

/**
 * @returns The voters in the given order, or an empty list for an empty text. Undefined if the text is invalid, repeats a node or
 * an address, or has more than `VOTERS_MAX` voters.
 */
export function parseQuorumVoters(text: string): readonly QuorumVoter[] | undefined {
  if (text.trim() === '') return []
  const parts = text.split(',')
  const voters = parts.map(parseQuorumVoter).filter((voter) => voter !== undefined)
  const isWhole = voters.length === parts.length && voters.length <= VOTERS_MAX
  const hasDistinctIds = new Set(voters.map(({ nodeId }) => nodeId)).size === voters.length
  const hasDistinctAddresses = new Set(voters.map(peerUrl)).size === voters.length
  return isWhole && hasDistinctIds && hasDistinctAddresses ? voters : undefined
}

/** The URL at which other nodes reach a listener. */
export function peerUrl({ host, port }: { readonly host: string; readonly port: number }): string {
  return `ws://${host.includes(':') ? `[${host}]` : host}:${port}/`
}

function parseQuorumVoter(text: string): QuorumVoter | undefined {
  const [, id, host, digits] = VOTER.exec(text.trim()) ?? []
  const nodeId = Number(id)
  const port = Number(digits)
  if (host === undefined || nodeId > NODE_ID_MAX || port < 1 || port > PORT_MAX) return undefined
  return { nodeId, host: host.startsWith('[') ? host.slice(1, -1) : host, port }
}
