/** Entry point of the thread on which a broker parses and compares schemas. */
import { serveJobs } from '../env/node/node-worker.ts'
import { runSchemaJob } from '../schemas/run-schema-job.ts'
import type { SchemaJob } from '../schemas/schema-job.ts'

serveJobs((job) => runSchemaJob(job as SchemaJob))
