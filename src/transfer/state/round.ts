/** A round as the command runs it: with the Node clients that the backup's sections take. */
import type { Client } from '../../index.ts'
import type { StateRound } from '../../mirror/state-copier.ts'

export interface Round extends StateRound {
  readonly source: Client
  readonly target: Client
}

export type OpeningRound = Omit<Round, 'source'> & { readonly source: Client | null }
