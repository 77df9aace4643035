/** The NestJS provider of from-bullmq.md, beside a database that closes in the first hook of a shutdown. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { LineProcess } from '../../support/child-process.ts'
import { compileWithCompat } from '../../support/compile-with-compat.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'
import { recipeOf } from '../support/recipe.ts'

/** Its query ends half a second after the signal, which is time enough for a wrong hook to close it. */
const DATABASE = `
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

export class Database {
  async save(value: string) {
    const signal = once(process, 'SIGTERM')
    console.log('saving ' + value)
    await signal
    await sleep(500)
    console.log('saved')
  }

  onModuleDestroy() {
    console.log('closed')
  }
}`

const MAIN = `
import { Global, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Database } from './database.js'
import { Thumbnails } from './thumbnails.js'

@Module({ providers: [Database], exports: [Database] })
class DatabaseModule {}
if (process.argv[3] === 'global') Global()(DatabaseModule)

@Module({ imports: [DatabaseModule], providers: [Thumbnails] })
class JobsModule {}

@Module({ imports: [JobsModule, DatabaseModule] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] })
app.enableShutdownHooks()
await app.get(Thumbnails).jobs.add('cat')`

const directory = await compileWithCompat((target) => {
  const recipe = recipeOf('from-bullmq.md', '@nestjs/common').replace("'localhost:9092'", 'process.argv[2]')
  const compilerOptions = {
    module: 'NodeNext',
    target: 'ES2023',
    types: ['node'],
    strict: true,
    skipLibCheck: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  }
  const files = {
    'thumbnails.ts': recipe,
    'database.ts': DATABASE,
    'main.ts': MAIN,
    'tsconfig.json': JSON.stringify({ compilerOptions }),
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(target, name), text)
})

it.each(['imported', 'global'])('finishes a running job before the %s database closes', async (kind) => {
  const { bootstrap } = await BrokerProcess.forTest({ directory: temporaryDirectory('nestjs') })
  const app = new LineProcess(process.execPath, [join(directory, 'main.js'), bootstrap, kind])
  await app.line()
  await app.kill('SIGTERM')
  expect(app.outLines, app.errLines.join('\n')).toEqual(['saving cat', 'saved', 'closed'])
  const client = new Client({ bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  expect(await client.jobs('thumbnails').counts()).toEqual({
    waiting: 0,
    delayed: 0,
    running: 0,
    deadLetters: 0,
  })
})
