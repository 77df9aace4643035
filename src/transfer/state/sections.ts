/** The parts of a backup besides topics and groups. Each is one JSON value under `sections` in the manifest. */
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import { CONSUMER_OFFSETS_TOPIC, KEYS_TOPIC, SCHEMAS_TOPIC, TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'
import type { InternalTopicName } from '../../metadata/topic-name.ts'
import { keySection } from './key-section.ts'
import { schemaSection } from './schema-section.ts'
import { aclsSection, quotasSection, usersSection } from './security-sections.ts'

export interface BackupSection<Saved = unknown> {
  /** The key in the manifest, and the name that `--skip` accepts. */
  readonly name: string
  /** Restored only with `--security`, and last: it could lock out or throttle the restore itself. */
  readonly isSecurity?: boolean
  /**
   * Called after the cut is fixed, so the result covers every saved record.
   *
   * @returns Null if the cluster has nothing of this kind, or does not support it.
   */
  save(client: Client, options: AdminOptions): Promise<Saved | null>
  /** A backup is untrusted input. @throws {InvalidField} */
  parse(value: unknown, at: string): Saved
  /** The version of the backup format that `saved` needs, if it is a later one than 2. */
  formatOf?(saved: Saved): number
  /** For the summary, such as "3 ACLs". */
  describe(saved: Saved): string
  /** Writes nothing. @throws {TransferError} If the cluster cannot accept `saved`. */
  check(client: Client, saved: Saved, options: AdminOptions): Promise<void>
  /**
   * Whether the cluster has state of its own that `restore` could change. The section then needs `--include`.
   *
   * @param isResumed - What an interrupted restore of `saved` has written does not count.
   */
  isUsed?(client: Client, saved: Saved, isResumed: boolean, options: AdminOptions): Promise<boolean>
  /** Notes on what `restore` will leave as it is in the cluster. */
  findConflicts?(client: Client, saved: Saved, options: AdminOptions): Promise<string[]>
  /** Called before records are written. Repeating it is harmless. */
  restore(client: Client, saved: Saved, options: AdminOptions): Promise<void>
}

/** How a backup saves the state of each service. */
const SERVICES: Readonly<
  Record<InternalTopicName, BackupSection | 'as group positions' | 'as whole transactions'>
> = {
  [CONSUMER_OFFSETS_TOPIC]: 'as group positions',
  [TRANSACTION_STATE_TOPIC]: 'as whole transactions',
  [KEYS_TOPIC]: keySection,
  [SCHEMAS_TOPIC]: schemaSection,
}

export const SECTIONS: readonly BackupSection[] = [
  usersSection,
  quotasSection,
  aclsSection,
  ...Object.values(SERVICES).filter((each) => typeof each !== 'string'),
]
