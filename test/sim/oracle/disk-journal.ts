/** What the journal of a simulated machine holds durably, read past the broker. Each frame is decoded once. */
import type { FileInode } from '../../../src/env/sim/disk-image.ts'
import type { SimNode } from '../../../src/env/sim/sim-node.ts'
import { parseJournalName } from '../../../src/log/fs/file-names.ts'
import {
  type DecodedEntry,
  decodeFrame,
  findFrameSize,
  FRAME_HEADER_BYTES,
} from '../../../src/log/journal/journal-format.ts'
import { inodeAt } from './storage.ts'

const decoded = new WeakMap<FileInode, { position: number; readonly logs: Map<string, DecodedEntry[]> }>()

/** The offset at which a log would end after a power cut and a replay, if its durable segments end at `endOffset`. */
export function replayedEndOffset(
  node: Pick<SimNode, 'disk'>,
  directory: string,
  log: string,
  endOffset: number,
): number {
  let end = endOffset
  for (const entry of [...entriesIn(node, directory, log), ...entriesIn(node, `${directory}/${log}`, log)]) {
    if (entry.size === 0) end = endOffset
    else if (entry.baseOffset <= end) end = Math.max(end, entry.endOffset)
  }
  return end
}

function entriesIn(node: Pick<SimNode, 'disk'>, path: string, log: string): DecodedEntry[] {
  const directory = inodeAt(node, path, 'durable')
  if (directory?.kind !== 'directory') return []
  const names = [...directory.durable.keys()].filter((name) => parseJournalName(name) !== null)
  return names.sort().flatMap((name) => {
    const file = directory.durable.get(name)
    return file?.kind === 'file' ? (decode(file, parseJournalName(name)!).get(log) ?? []) : []
  })
}

function decode(file: FileInode, sequence: number): ReadonlyMap<string, DecodedEntry[]> {
  const known = decoded.get(file) ?? { position: 0, logs: new Map<string, DecodedEntry[]>() }
  decoded.set(file, known)
  for (;;) {
    const size = findFrameSize(file.durable.read(known.position, FRAME_HEADER_BYTES), sequence)
    if (size === null) return known.logs
    const entries = decodeFrame(file.durable.read(known.position, size))
    if (typeof entries === 'string') return known.logs
    for (const entry of entries) {
      if (!known.logs.has(entry.log)) known.logs.set(entry.log, [])
      known.logs.get(entry.log)!.push(entry)
    }
    known.position += size
  }
}
