/** Runs nginx with the configuration of docs/applications/http.md, until the test ends. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { LineProcess } from './child-process.ts'
import { until } from './cluster-processes.ts'
import { reservePorts } from './free-ports.ts'
import { REPOSITORY } from './repository.ts'
import { temporaryDirectory } from './temp-directory.ts'

const EMPTY_PAGE = 'default_type text/html; return 200 "<!doctype html>";'

/** @param root - The directives for every other path. */
export async function startNginx(upstreams, { port: given = null, root = EMPTY_PAGE } = {}) {
  const directory = temporaryDirectory('nginx')
  const port = given ?? (await reservePorts(1))[0]
  const site = /```nginx\n([^`]*)```/
    .exec(readFileSync(join(REPOSITORY, 'docs/applications/http.md'), 'utf8'))[1]
    .replace(/broker-(\d):9092/g, (_, id) => upstreams[id - 1])
    .replace(
      'listen 8080;',
      `listen 127.0.0.1:${port};
      location / { ${root} }
      location = /events.js { default_type text/javascript; root ${REPOSITORY}/dist/events; }`,
    )
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path ${name};`)
    .join(' ')
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; master_process off; pid pid; error_log log; events {} http { access_log log; ${paths} ${site} }`,
  )
  const child = new LineProcess('nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'log'])
  onTestFinished(() => child.kill('SIGKILL'))
  const url = `http://127.0.0.1:${port}`
  await until('nginx serves', () =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  return { url, log: () => readFileSync(join(directory, 'log'), 'utf8') }
}
