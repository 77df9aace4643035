/** Reports, for `millrace verify`, what the next startup will replay from the journal. Reads only. */
import type { FileSystem } from '../../env/index.ts'
import { type JournalContents, readJournal } from '../journal/journal-reader.ts'
import { entriesAfter, SAVED_JOURNAL } from '../journal/journal-replay.ts'
import { isDamage } from '../log-error.ts'
import type { VerifiedLog, VerifyFault } from './verify.ts'

const NO_JOURNAL: JournalContents = { paths: [], logs: new Map(), tornEnds: [], paddedPaths: [], damage: [] }

/** Reads the journal files of a directory. @param faults - Receives a fault for each journal file and each damaged range. */
export async function verifyJournal(
  files: FileSystem,
  directory: string,
  names: readonly string[],
  faults: VerifyFault[],
): Promise<JournalContents> {
  try {
    const journal = await readJournal(files, directory, names)
    const fault =
      'The journal needs replay. Start the broker and stop it cleanly before you use the segment files alone'
    for (const path of journal.paths) faults.push({ severity: 'unfinished', path, position: null, fault })
    for (const damage of journal.damage) faults.push({ severity: 'damage', ...damage })
    return journal
  } catch (error) {
    if (!isDamage(error)) throw error
    faults.push({ severity: 'damage', path: directory, position: null, fault: error.message })
    return NO_JOURNAL
  }
}

/** Adds a fault if the journal holds records that the log's segments lack. */
export async function withJournalFaults(
  files: FileSystem,
  dataDirectory: string,
  journal: JournalContents,
  log: VerifiedLog,
): Promise<VerifiedLog> {
  const name = `${log.topic}-${log.partition}`
  const path = `${dataDirectory}/${name}`
  const faults = [...log.faults]
  const hasSaved = (await files.stat(`${path}/${SAVED_JOURNAL}`)) !== null
  const saved = hasSaved ? await verifyJournal(files, path, [SAVED_JOURNAL], faults) : NO_JOURNAL
  const writes = journal.logs.get(name) ?? saved.logs.get(name)
  const last = writes && entriesAfter(writes, log.endOffset).at(-1)
  if (last !== undefined) {
    const fault = `Offsets ${log.endOffset} to ${last.endOffset - 1} are only in the journal; the next startup restores them`
    faults.push({ severity: 'unfinished', path, position: null, fault })
  }
  return { ...log, faults }
}
