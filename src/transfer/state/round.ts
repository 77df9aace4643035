/** One round of a mirror over the state besides topics. */
import type { Client } from '../../client/client.ts'
import type { MirrorFinding } from '../../health/mirror-status.ts'

export interface Round {
  readonly mirror: string
  /** Never written to. */
  readonly source: Client
  readonly target: Client
  readonly isSourceMillrace: boolean
  readonly signal: AbortSignal
  /** Reads the topics that this mirror has switched to the target. Default: none. */
  readonly listSwitched?: () => Promise<readonly string[]>
  /** Their readers wait for this round, so it does only what the records need, and fails if it cannot. */
  readonly cutTopics?: ReadonlySet<string>
}

/** It keeps nothing in memory that the next instance would need. */
export interface KindCopier {
  /** The name that `--skip` accepts. */
  readonly name: string
  /** Records cannot be read without this state. */
  readonly precedesRecords?: boolean | undefined
  /**
   * Brings the target up to date. Repeating it is harmless.
   *
   * @returns What was not copied. The caller reports an exception as a finding, too.
   */
  copy(round: Round): Promise<MirrorFinding[]>
  /** Writes nothing. @returns The differences. */
  compare(round: Round): Promise<MirrorFinding[]>
  /**
   * Called before a switch or a failover opens topics. Afterwards the target issues no number that the source may have issued.
   *
   * @param round - Without a source in a failover. Then the source may have issued numbers since the last copy.
   */
  beforeOpening(round: OpeningRound): Promise<void>
}

export type OpeningRound = Omit<Round, 'source'> & { readonly source: Client | null }
