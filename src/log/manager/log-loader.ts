/** Finds and opens the logs of a data directory at startup, and quarantines those that are corrupt or missing. Control plane. */
import { isFileManagerFile } from '../../base/file-manager-files.ts'
import { sleep } from '../../base/wait.ts'
import { type OffsetCheckpoint, partitionKey } from '../fs/checkpoint-file.ts'
import {
  CLEANER_CHECKPOINT,
  isDeletedDirectoryName,
  LOG_START_CHECKPOINT,
  METADATA_TOPIC,
  parseLogDirectoryName,
  RECOVERY_POINT_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
} from '../fs/file-names.ts'
import type { CheckpointName, LogDirectory } from './log-directory.ts'
import type { LogStartupState } from './checkpoint-offsets.ts'
import { LogError } from '../log-error.ts'
import { forEachInParallel } from '../fs/parallel.ts'
import type { LogManagerPorts } from './log-manager-options.ts'
import { readTopicId } from '../partition-metadata.ts'
import type { Quarantine } from './quarantine.ts'
import { rewriteTails } from '../recovery/tail-rewrite.ts'
import { classifyEntry } from '../fs/directory-entries.ts'
import { isUnreadable } from '../fs/atomic-file.ts'
import { type JournalContents, type JournaledWrites, readJournal } from '../journal/journal-reader.ts'
import { removeJournalFiles, saveWrites } from '../journal/journal-replay.ts'
import type { KeptLogs } from './kept-logs.ts'
import type { SetAsideStore } from '../set-aside/set-aside-store.ts'
import { writeIncompleteMarker } from '../state/incomplete-marker.ts'

/**
 * The initial backoff before reopening an unreadable log. It grows to `RETRY_MS_MAX`, because each attempt delays metadata
 * changes on this broker.
 */
const RETRY_MS = 4000
const RETRY_MS_MAX = 600_000
const JOURNAL_READ_ATTEMPTS = 3
const JOURNAL_RETRY_MS = 500

/** The parts of `LogManager` that loading uses. */
export interface LoaderHost {
  readonly dataDirectory: LogDirectory
  readonly quarantine: Quarantine
  readonly setAside: SetAsideStore
  readonly keptLogs: KeptLogs
  /** The open logs by directory name. `open` adds to this map. */
  readonly logs: ReadonlyMap<string, { readonly topicId: string }>
  readonly highWatermarks: OffsetCheckpoint
  open(topic: string, partition: number, topicId: string, startup: LogStartupState): Promise<unknown>
  removeTree(directory: string, busyMsMax?: number): Promise<void>
}

export async function loadLogs(ports: LogManagerPorts, host: LoaderHost): Promise<void> {
  const { clock, files, logger } = ports
  const path = host.dataDirectory.path
  const found = new Map<CheckpointName, OffsetCheckpoint>()
  for (const name of [
    RECOVERY_POINT_CHECKPOINT,
    LOG_START_CHECKPOINT,
    CLEANER_CHECKPOINT,
    TIMESTAMP_CHECKPOINT,
  ] as const)
    found.set(name, await host.dataDirectory.readCheckpoint(name))
  const recoveryPoints = found.get(RECOVERY_POINT_CHECKPOINT)!
  const names = await files.list(path)
  for (const name of names.filter(isDeletedDirectoryName)) {
    // Skip macOS metadata files. A topic's name can start the same way, so check whether the entry is a directory.
    if (isFileManagerFile(name) && (await files.stat(`${path}/${name}`))?.kind !== 'directory') continue
    // Pass a timeout of 0, so that startup does not wait for another program that has one of these files open.
    await host.removeTree(`${path}/${name}`, 0)
  }
  const logNames = new Set<string>()
  const listings = new Map<string, readonly string[]>()
  const list = async (directory: string): Promise<readonly string[]> => {
    const listing = await files.list(directory)
    // Cache the listing only if the page cache is trusted. Otherwise startup rewrites the ends of the logs (`tail-rewrite.ts`),
    // which changes their directories.
    if (host.dataDirectory.trustsPageCache) listings.set(directory, listing)
    return listing
  }
  await forEachInParallel(names, async (name) => {
    const topic = parseLogDirectoryName(name)?.topic
    if (topic === undefined) return
    const kind = topic === METADATA_TOPIC ? 'log' : await classifyEntry({ list }, `${path}/${name}`)
    if (kind === 'unfinished') await host.removeTree(`${path}/${name}`)
    // Include a checkpointed log that has wrong permissions, so that it fails startup instead of counting as lost.
    if (kind === 'log' || (kind === 'inaccessible' && recoveryPoints.has(name))) logNames.add(name)
  })
  const logs = [...logNames].sort().flatMap((name) => parseLogDirectoryName(name) ?? [])
  const keys = logs.map(({ topic, partition }) => partitionKey(topic, partition))
  const unreadableLogs = host.dataDirectory.trustsPageCache
    ? []
    : await rewriteTails(ports, path, keys, recoveryPoints)
  if (unreadableLogs.length > 0) host.dataDirectory.recordFailure() // The tails of the unreadable logs could not be rewritten, so the next startup must not trust the page cache either.
  const partitionLogs = logs.filter(({ topic }) => topic !== METADATA_TOPIC) // The metadata quorum opens its own log.
  if (partitionLogs.length > 0 && !host.dataDirectory.wasClosedCleanly)
    logger.info('The last shutdown was unclean; recovering logs from their recovery points', {
      event: 'log.unclean_shutdown',
      directory: path,
      logs: partitionLogs.length,
    })
  const load = async (
    topic: string,
    partition: number,
    retries: number,
    extra: Partial<LogStartupState> = {},
  ): Promise<void> => {
    const key = partitionKey(topic, partition)
    let topicId: string | null = null
    try {
      let unreadable = unreadableLogs.find((each) => each.key === key)
      if (unreadable !== undefined && retries > 0)
        [unreadable] = await rewriteTails(ports, path, [key], recoveryPoints)
      if (unreadable !== undefined) throw unreadable.error
      topicId = await readTopicId(files, `${path}/${key}`)
      if (topicId === null)
        throw new LogError(
          'LOG_CORRUPT',
          `Cannot open the log ${path}/${key}: it has data and no readable partition.metadata`,
        )
      await host.open(topic, partition, topicId, {
        recoveryPoint: recoveryPoints.get(key) ?? 0,
        logStartOffset: found.get(LOG_START_CHECKPOINT)!.get(key) ?? 0,
        cleanedEndOffset: found.get(CLEANER_CHECKPOINT)!.get(key) ?? 0,
        trustedFromOffset: found.get(TIMESTAMP_CHECKPOINT)!.get(key) ?? Infinity,
        isClean: retries === 0 && host.dataDirectory.wasClosedCleanly && host.highWatermarks.has(key), // See `quarantine.ts`.
        isTopicIdChecked: true,
        ...extra,
      })
    } catch (error) {
      const fault = host.quarantine.add(topic, partition, error, found)
      logger.error('Cannot open a log; leaving it unchanged and offline', {
        event: 'log.open_failed',
        log: key,
        error: fault,
      })
      if (topicId !== null) host.quarantine.topicIds.set(key, topicId)
      const salvage = { recoveryPoint: 0, isSalvaged: true }
      host.quarantine.salvages.set(key, (isStartOnly) =>
        load(topic, partition, retries + 1, isStartOnly ? { acceptsMissingStart: true } : salvage),
      )
      if (!isUnreadable(error)) return
      host.quarantine.retries.set(key, {
        dueMs: clock.monotonicMs() + Math.min(RETRY_MS * 2 ** retries, RETRY_MS_MAX),
        run: () => load(topic, partition, retries + 1),
      })
    }
  }
  await host.setAside.adopt(files, path, names)
  host.keptLogs.adopt(names)
  const journal = await readJournalWithRetries(ports, path, names)
  for (const damage of journal.damage)
    logger.error(
      'Cannot read all of a journal file; keeping it, and treating the logs that it may cover as incomplete',
      {
        event: 'log.journal_corrupt',
        ...damage,
      },
    )
  await forEachInParallel(partitionLogs, ({ topic, partition }) =>
    load(topic, partition, 0, {
      names: listings.get(`${path}/${partitionKey(topic, partition)}`),
      journaled: journal.logs.get(partitionKey(topic, partition)),
      isJournalDamaged: journal.damage.length > 0,
    }),
  )
  listings.clear()
  await emptyJournal(ports, host, journal)
  host.dataDirectory.checkForMissingLogs(
    [...host.logs.keys(), ...host.quarantine.errors.keys()],
    recoveryPoints,
  )
  for (const error of host.quarantine.addMissing(path, names, host.logs, found))
    logger.error('Cannot find a log that was flushed; another replica must lead', {
      event: 'log.lost',
      error,
    })
}

/**
 * Removes the journal files after startup. Logs that opened have replayed and synced their entries; each other log first gets a
 * copy of its entries in its own directory.
 */
async function emptyJournal(
  ports: LogManagerPorts,
  { dataDirectory, logs, quarantine, setAside }: LoaderHost,
  journal: JournalContents,
): Promise<void> {
  const { files, logger } = ports
  const damagedPaths = new Set(journal.damage.map(({ path }) => path))
  if (damagedPaths.size > 0)
    for (const log of quarantine.errors.keys())
      await writeIncompleteMarker(files, `${dataDirectory.path}/${log}`)
  const save = async (log: string, writes: JournaledWrites): Promise<void> => {
    try {
      await saveWrites(files, dataDirectory.path, log, writes)
    } catch (error) {
      if (!isUnreadable(error)) throw error
      await writeIncompleteMarker(files, `${dataDirectory.path}/${log}`)
      for (const { path } of writes.entries) damagedPaths.add(path)
    }
  }
  for (const end of journal.tornEnds)
    logger.warn('Ignored the invalid end of a journal file after an unclean shutdown', {
      event: 'log.journal_torn',
      ...end,
    })
  for (const [log, writes] of journal.logs) {
    if (quarantine.errors.has(log)) await save(log, writes)
    else if (!logs.has(log))
      logger.warn('Cannot replay journal entries: the directory of their log is missing; discarding them', {
        event: 'log.journal_orphaned',
        log,
      })
    // The log and its journal entries have different topic IDs. Deleting a log cancels its entries, so one of the two IDs must be
    // corrupt.
    else if (logs.get(log)!.topicId !== writes.topicId)
      for (const { path } of writes.entries) damagedPaths.add(path)
  }
  await removeJournalFiles(ports, setAside, dataDirectory.path, journal, damagedPaths)
}

/**
 * Reads the journal, with retries. A read error may be transient, and discarding the journal cannot be
 * undone.
 */
async function readJournalWithRetries(
  { clock, files }: LogManagerPorts,
  path: string,
  names: readonly string[],
): Promise<JournalContents> {
  for (let attempt = 1; ; attempt++) {
    const journal = await readJournal(files, path, names)
    if (attempt === JOURNAL_READ_ATTEMPTS || journal.damage.every(({ position }) => position !== null))
      return journal
    await sleep(clock, JOURNAL_RETRY_MS)
  }
}
