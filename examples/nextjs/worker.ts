// Runs the jobs, in a process of its own.
import { setTimeout as sleep } from 'node:timers/promises'
import { RejectError } from 'millrace'
import { client, reports } from './lib/reports.ts'

const PAGES_MAX = 100

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void client.close())

await reports.run(async ({ value: { title, pages } }, { signal, progress }) => {
  console.log(`Rendering ${JSON.stringify(title)}`)
  if (pages > PAGES_MAX) throw new RejectError(`A report can have at most ${PAGES_MAX} pages`)
  for (let page = 1; page <= pages; page++) {
    await sleep(500, undefined, { signal }) // Your work goes here.
    progress(page / pages)
  }
  return { summary: `${title} has ${pages} pages` }
})
