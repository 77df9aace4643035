/** Saves, checks and restores the sections of a backup. */
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import type { Client } from '../../client/client.ts'
import type { Reporter } from '../reporter.ts'
import { InvalidField } from '../state/fields.ts'
import { SECTIONS, type Section } from '../state/kinds.ts'
import type { CopyOptions } from '../state/state-kind.ts'
import { codeOf, TransferError } from '../transfer-error.ts'
import type { BackupReader } from './backup-reader.ts'
import { damagedBackup } from './manifest.ts'

export interface SectionOptions extends CopyOptions {
  readonly skip?: readonly string[]
  readonly include?: readonly string[]
  readonly security?: boolean
  readonly resume?: boolean
}

export interface SavedSection {
  readonly section: Section
  readonly saved: unknown
}

/** A section that the user may not read is left out, with a note. */
export async function saveSections(
  reporter: Reporter,
  client: Client,
  { skip = [] }: SectionOptions,
  options: AdminOptions,
): Promise<SavedSection[]> {
  const sections: SavedSection[] = []
  for (const section of SECTIONS.filter(({ name }) => !skip.includes(name))) {
    try {
      const saved = await section.save(client, options)
      if (saved !== null) sections.push({ section, saved })
    } catch (error) {
      const isDenied = codeOf(error).endsWith('_AUTHORIZATION_FAILED')
      if (!isDenied && codeOf(error) !== 'CLIENT_UNSUPPORTED_BY_BROKER') throw withSection(error, section)
      const cause = isDenied ? 'this user lacks the permission' : 'the brokers are too old'
      await reporter.note(`Cannot save the ${section.name} section: ${cause}`)
    }
  }
  return sections
}

/** Parses the manifest's sections, except for skipped and unknown ones. */
export async function readSections(
  reporter: Reporter,
  { directory, manifest }: BackupReader,
  { skip = [] }: SectionOptions,
): Promise<SavedSection[]> {
  for (const name of Object.keys(manifest.sections))
    if (!SECTIONS.some((section) => section.name === name))
      await reporter.note(`Skipping the section ${JSON.stringify(name)}, which this release does not know`)
  try {
    return SECTIONS.filter(({ name }) => Object.hasOwn(manifest.sections, name) && !skip.includes(name)).map(
      (section) => ({
        section,
        saved: section.parse(manifest.sections[section.name], `sections.${section.name}`),
      }),
    )
  } catch (error) {
    if (!(error instanceof InvalidField)) throw error
    throw damagedBackup(directory.path, `its manifest is invalid: ${error.message}`)
  }
}

/** Checks the sections against the target cluster, and writes nothing. @returns The sections to restore. */
export async function planSections(
  reporter: Reporter,
  client: Client,
  sections: readonly SavedSection[],
  sourceClusterId: string,
  { security = false, include = [], resume = false, copySuperUsers }: SectionOptions,
  options: AdminOptions,
): Promise<SavedSection[]> {
  const skipped = sections.filter(({ section }) => section.isSecurity === true && !security)
  if (skipped.length > 0)
    await reporter.note(`Skipping ${describeSections(skipped)}; --security restores them`)
  const run = { isResumed: resume, sourceClusterId }
  const planned: SavedSection[] = []
  for (const { section, saved } of sections.filter((one) => !skipped.includes(one))) {
    try {
      const { name } = section
      if (!include.includes(name) && (await section.isUsed?.(client, saved, run, options)) === true) {
        await reporter.note(
          `Skipping ${section.describe(saved)}, because the cluster has its own; --include ${name} restores them`,
        )
        continue
      }
      planned.push({ section, saved })
      await section.check(client, saved, options)
      for (const note of (await section.findConflicts?.(client, saved, options, { copySuperUsers })) ?? [])
        await reporter.note(note)
    } catch (error) {
      throw withSection(error, section)
    }
  }
  return planned
}

/** @param isSecurity - True restores only the security sections, and false only the other sections. */
export async function restoreSections(
  client: Client,
  sections: readonly SavedSection[],
  isSecurity: boolean,
  options: AdminOptions,
  copy: CopyOptions,
): Promise<void> {
  for (const { section, saved } of sections) {
    if ((section.isSecurity ?? false) !== isSecurity) continue
    await section.restore(client, saved, options, copy).catch((error: unknown) => {
      throw withSection(error, section)
    })
  }
}

export function describeSections(sections: readonly SavedSection[]): string {
  return sections.map(({ section, saved }) => section.describe(saved)).join(', ')
}

function withSection(error: unknown, { name }: Section): unknown {
  if (error instanceof TransferError || codeOf(error) === '') return error
  const remedy = `--skip ${name} leaves this section out`
  return new TransferError('as its cause', (error as Error).message, remedy, { cause: error })
}
