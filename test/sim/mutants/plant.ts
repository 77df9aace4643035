/** Runs before the one test that is to catch a planted bug, and puts that in its place (./vitest.config.ts). */
import { readFileSync } from 'node:fs'
import { register } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { REPOSITORY } from '../../support/repository.ts'

const build = join(REPOSITORY, 'build')
const file = process.env['PLANTED_FILE']!.replace(/ts$/, 'js')
register(pathToFileURL(join(build, 'test/sim/mutants/hook.js')), {
  data: {
    url: pathToFileURL(join(build, file)).href,
    source: readFileSync(process.env['PLANTED_SOURCE']!, 'utf8'),
  },
})
