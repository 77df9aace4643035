// Measures stored schedules on a running cluster, with one worker: its CPU time while they are idle, and how long it takes to store the
// ticks that fall due together. It creates and destroys a queue.
//
//   node scripts/measure-schedules.js BOOTSTRAP [COUNT] [skip|allow]
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, silentLogger } from '../dist/lib/index.js'

const [bootstrap, countText = '10000', overlap = 'skip'] = process.argv.slice(2)
const count = Number(countText)
const IDLE_MS = 35_000
const client = new Client({ bootstrap, logger: silentLogger })
const jobs = client.jobs(`measure-schedules-${process.pid}`)

async function setAll(cronOf) {
  for (let first = 0; first < count; first += 500) {
    const ids = Array.from({ length: Math.min(500, count - first) }, (_, index) => first + index)
    const set = (id) =>
      jobs.setSchedule(`tenant-${id}`, { cron: cronOf(id), timeZone: 'Etc/UTC', overlap }, { id })
    await Promise.all(ids.map(set))
  }
}

let startMs = Date.now()
await setAll((id) => `${id % 60} ${id % 24} ${1 + (id % 27)} ${1 + ((new Date().getUTCMonth() + 6) % 12)} *`)
const setMs = Date.now() - startMs
const times = []
void jobs.run(({ timestamp }) => void times.push(timestamp))
await sleep(10_000)
const before = process.cpuUsage()
await sleep(IDLE_MS)
const { user, system } = process.cpuUsage(before)
const idlePercent = Math.round((user + system) / IDLE_MS / 0.1) / 100

startMs = Math.ceil((Date.now() + setMs + 15_000) / 1000) * 1000
const due = new Date(startMs)
await setAll(() => `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`)
while (times.length < count && Date.now() < startMs + 60_000) await sleep(100)
const storedMs = times.reduce((a, b) => Math.max(a, b), startMs) - startMs
console.log({ count, setMs, idlePercent, jobCount: times.length, storedMs })
await jobs.destroy()
await client.close()
