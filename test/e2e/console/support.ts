/** Drives the console in the system's Chromium. */
import { existsSync, readFileSync } from 'node:fs'
import { chromium as playwright } from 'playwright-core'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { chromium } from '../../support/programs.ts'

export const program = chromium()

/** Only a failing test waits this long. */
export const PATIENCE_MS = 60_000

/** Brokers must not be fenced just because the machine is busy. */
export const STEADY_SETTINGS = {
  'broker.session.timeout.ms': '9000',
  'controller.quorum.fetch.timeout.ms': '4000',
  'replica.lag.time.max.ms': '30000',
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
}

/** Starts a browser for the enclosing suite. @returns A function that opens a page for one test. */
export function useBrowser() {
  let browser
  beforeAll(async () => {
    const paths = process.env.PATH.split(':').map((folder) => `${folder}/${program.command}`)
    const executablePath = [...paths, program.command].find((path) => existsSync(path))
    browser = await playwright.launch({ executablePath })
  })
  afterAll(() => browser?.close())

  return async (url, options = {}) => {
    const context = await browser.newContext({
      reducedMotion: 'reduce',
      viewport: { width: 1360, height: 900 },
      ...options,
    })
    const page = await context.newPage()
    page.setDefaultTimeout(PATIENCE_MS)
    const problems = []
    page.on('pageerror', (error) => problems.push(error.message))
    page.on('dialog', (dialog) => problems.push(`dialog: ${dialog.message()}`))
    page.on('console', (message) => {
      // Violations of the policy are logged as errors. So are connections to a broker that a test has killed.
      if (message.type() === 'error' && !message.text().startsWith('WebSocket connection'))
        problems.push(message.text())
    })
    page.on('request', (request) => {
      if (new URL(request.url()).origin !== new URL(url).origin) problems.push(`request for ${request.url()}`)
    })
    onTestFinished(async () => {
      await context.close()
      expect(problems).toEqual([])
    })
    await page.goto(url)
    return page
  }
}

export const eventually = (read) => expect.poll(() => read(), { timeout: PATIENCE_MS })

export const go = (page, path) => page.goto(new URL(`#/${path}`, page.url()).href)

export const button = (scope, name) => scope.getByRole('button', { name, exact: true })

export const stat = (page, name) =>
  page.getByRole('group', { name, exact: true }).locator('strong').textContent()

/** The rendered rows of a table, as the text of each cell. */
export const rows = (page, name) =>
  page
    .getByRole('table', { name, exact: true })
    .locator('[role=rowgroup] [role=row]')
    .evaluateAll((all) => all.map((row) => [...row.children].map((cell) => cell.textContent)))

/** Opens the dialog of an action. */
export async function openAction(page, name) {
  await button(page, name).click()
  return page.getByRole('dialog', { name })
}

/** Submits a dialog, and waits until it has closed. */
export async function submit(dialog, name) {
  await button(dialog, name).click()
  await dialog.waitFor({ state: 'detached' })
}

/** Saves a picture of the page for review if CONSOLE_SCREENSHOTS names a directory. */
export async function screenshot(page, name, options = {}) {
  const directory = process.env.CONSOLE_SCREENSHOTS
  if (directory !== undefined) await page.screenshot({ ...options, path: `${directory}/${name}.png` })
}

export async function downloadFrom(page, control) {
  const [download] = await Promise.all([page.waitForEvent('download'), control.click()])
  return readFileSync(await download.path())
}
