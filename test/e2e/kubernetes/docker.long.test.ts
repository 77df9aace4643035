/** The manual's commands for the image and the Compose file, and Testcontainers, under Docker Engine. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { PACKAGE_VERSION } from '../../../src/base/build-info.ts'
import { LineProcess } from '../../support/child-process.ts'
import { LAST_RELEASE } from '../../support/previous-release.ts'
import { REPOSITORY } from '../../support/repository.ts'
import { Ledger } from './ledger.ts'
import { describeOn, NODE_SCRIPT, PATIENTLY, sampleWith, Shell, STEP_MS_MAX } from './test-node.ts'

const LOCAL = { 'bootstrap.servers': 'localhost:9092' }
const COMPOSE = 'docker compose -f deploy/docker/compose.yaml'

const shell = new Shell('docker')
const untilHealthy = () =>
  vi.waitFor(() => shell.succeed('millrace cluster health -b localhost:9092'), {
    ...PATIENTLY,
    interval: 5000,
  })

/** Makes the shell's directory a clone, and gives the stand-in the name of the Dockerfile's base image. */
async function clone() {
  await shell.succeed('find . -mindepth 1 -delete')
  await shell.checkOut(['.', ':!test'])
  await shell.succeed(`
    git init --quiet
    git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty --message test
    docker tag localhost/base:1 "$(sed -n 's/^ARG NODE_IMAGE=//p' deploy/docker/Dockerfile)"`)
}

describeOn('docker', 'The image', () => {
  beforeAll(clone, STEP_MS_MAX)

  it('is built and run by the manual’s commands, as user 1000, and keeps its records through a clean stop', async () => {
    const [build] = sampleWith('deployment.md', 'docker build -f').split(/\n(?=docker run)/)
    const start = sampleWith('deployment.md', 'any:PLAINTEXT')
    await shell.succeed(build)
    const startDetached = () => shell.succeed(start.replace('docker run', '$& --detach'))
    let container = await startDetached()
    onTestFinished(() => shell.succeed(`docker rm --force ${container}; docker volume rm millrace`))
    const inspect = (field) => shell.succeed(`docker inspect --format '{{.State.${field}}}' ${container}`)
    await expect.poll(() => inspect('Health.Status'), PATIENTLY).toBe('healthy')
    expect(await shell.succeed(`docker exec ${container} stat --format %u /proc/1`)).toBe('1000')
    expect(await shell.succeed('millrace broker list -b localhost:9092')).toContain(
      await shell.succeed('git rev-parse --short HEAD'),
    )
    expect(await shell.succeed('curl -sS -H "accept: text/html" http://127.0.0.1:9092/')).toContain('<html')

    const ledger = await Ledger.start({ ...LOCAL, 'compression.type': 'zstd' }, { replicas: 1 })
    await ledger.during('Docker, a new container', async () => {
      await shell.succeed(`docker stop ${container}`)
      expect(await inspect('ExitCode')).toBe('0')
      await shell.succeed(`docker rm ${container}`)
      container = await startDetached()
    })
    await ledger.verify()
  })
})

describeOn('docker', 'The Compose file', () => {
  let ledger: Ledger
  beforeAll(clone, STEP_MS_MAX)
  afterAll(async () => {
    ledger?.abandon()
    await shell.attempt(`${COMPOSE} down --volumes --timeout 1`)
  }, STEP_MS_MAX)

  const releasedCount = async () =>
    (await shell.succeed('millrace broker list -b localhost:9092')).split(LAST_RELEASE).length - 1

  it('starts three brokers by the manual’s commands', async () => {
    // Compose builds only missing images, so the cluster starts on the last release.
    await shell.succeed('for id in 1 2 3; do docker tag localhost/millrace:released millrace-broker$id; done')
    // The node has no images of Prometheus and Grafana.
    await shell.succeed(
      sampleWith('deployment.md', 'SECURITY_PROTOCOL=PLAINTEXT').replace(' --profile monitoring', ''),
    )
    await untilHealthy()
    expect(await releasedCount()).toBe(3)
    ledger = await Ledger.start(LOCAL)
    expect(ledger.addresses).toEqual(['localhost:9092', 'localhost:9093', 'localhost:9094'])
  })

  it('upgrades them by the manual’s commands', async () => {
    await ledger.during('Compose, upgrade', () => shell.succeed(sampleWith('upgrade.md', `${COMPOSE} build`)))
    expect(await releasedCount()).toBe(0)
  })

  it('keeps their volumes through down and up', async () => {
    await ledger.during('Compose, down and up', async () => {
      await shell.succeed(`${COMPOSE} down; ${COMPOSE} up --detach --wait`)
      await untilHealthy()
    })
  })

  it('has lost no acknowledged record and no committed offset', () => ledger.verify())
})

describeOn('docker', 'Testcontainers’ Kafka module', () => {
  it('starts the image in place of Kafka’s', async () => {
    const source = readFileSync(join(REPOSITORY, 'test/e2e/kubernetes/testcontainers/StartKafka.java'))
    await shell.succeed('cat > StartKafka.java', source)
    await shell.succeed(`docker tag localhost/millrace:checkout millrace:${PACKAGE_VERSION}`)
    // The reaper and the startup checks would pull images of their own.
    const script = `TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true exec java -Duser.home="$HOME" \
      -cp "$KUBE_TOOLS/testcontainers/*" "${shell.directory}/StartKafka.java" millrace:${PACKAGE_VERSION}`
    const java = new LineProcess('bash', [NODE_SCRIPT, 'run', 'sh', '-c', script])
    onTestFinished(() => java.endInput())

    const ledger = await Ledger.start({ 'bootstrap.servers': await java.line() }, { replicas: 1 })
    await ledger.verify()
    java.endInput()
    expect((await java.exited).code).toBe(0)
  })
})
