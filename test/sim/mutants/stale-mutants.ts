/** Finds the mutants that a change of the source or of the tests has left behind. It only compares text, and compiles nothing. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { plant, StalePlantedBugError, type PlantedBug } from './planted-bug.ts'

/** @returns One line for each pattern that does not match once, and for each cited file or test title that does not exist. */
export function findStaleMutants(bugs: readonly PlantedBug[], root: string): string[] {
  const findText = (file: string): string | null =>
    existsSync(join(root, file)) ? readFileSync(join(root, file), 'utf8') : null
  return bugs.flatMap((bug) => [...checkPattern(bug, findText), ...checkTest(bug, findText)])
}

type FindText = (file: string) => string | null

function checkPattern(bug: PlantedBug, findText: FindText): string[] {
  const source = findText(bug.file)
  if (source === null) return [`Cannot apply mutant ${bug.id}: ${bug.file} does not exist`]
  try {
    plant(bug, source)
    return []
  } catch (error) {
    if (!(error instanceof StalePlantedBugError)) throw error
    return [error.message.split(':\n', 1)[0]!]
  }
}

function checkTest({ id, catcher: { test } }: PlantedBug, findText: FindText): string[] {
  if (test === null) return []
  const text = findText(test.file)
  if (text === null) return [`Cannot find the test of mutant ${id}: ${test.file} does not exist`]
  return text.includes(test.name)
    ? []
    : [`Cannot find the test of mutant ${id}: ${test.file} has no title with “${test.name}”`]
}
