/** Entry point of the thread on which a broker decompresses, validates and recompresses large batches. */
import './native.ts'
import { serveJobs } from '../env/node/node-worker.ts'
import { RecordsValidator, type RecordsJob } from '../records/produced-records.ts'

const validator = new RecordsValidator()

serveJobs(async (message) => {
  const job = message as RecordsJob
  await validator.load(job)
  return validator.run(job)
})
