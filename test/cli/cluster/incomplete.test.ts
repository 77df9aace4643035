/** What the commands say when one broker's part is missing, or one broker's setting does not count. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { Cluster } from '../../../src/testing.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

it('says what listings and backups lack, and that one broker does not allow unclean elections', async () => {
  const settings = { 'offsets.topic.replication.factor': '1', 'offsets.topic.num.partitions': '3' }
  const cluster = await Cluster.start({ brokers: 3, settings })
  onTestFinished(() => cluster.close())
  const client = new Client({ bootstrap: cluster.bootstrap, logger: silentLogger })
  onTestFinished(() => client.close())
  const millrace = (line, ...more) => runCommand([...line.split(' '), ...more, '-b', cluster.bootstrap])
  await client.admin().createTopics([{ name: 't', assignments: [[1]] }])
  for (let index = 0; index < 9; index++)
    await client.admin().alterGroupOffsets(`g${index}`, [{ topic: 't', partition: 0, offset: 0 }])
  expect(await millrace('group list')).toMatchObject({ code: 0, err: '' })

  const unclean = '-c unclean.leader.election.enable=true --dry-run'
  expect.soft((await millrace(`broker config 1 ${unclean}`)).err).toContain('does not decide for the cluster')
  expect((await millrace(`cluster config ${unclean}`)).err).not.toContain('does not decide')

  await cluster.broker(3).stop()
  const lacking = expect.stringMatching(/partition \d of __consumer_offsets has no leader/)
  for (const line of ['group list', 'queue list'])
    expect.soft(await millrace(line), line).toMatchObject({ code: 1, err: lacking })
  expect
    .soft(await millrace('transaction list --stuck'))
    .toMatchObject({ code: 1, err: expect.stringContaining('1 partition without a leader') })
  const directory = join(temporaryDirectory('incomplete'), 'backup')
  expect(await millrace('backup --timeout 2s', directory)).toMatchObject({ code: 1, err: lacking })
  expect(existsSync(join(directory, 'manifest.json'))).toBe(false)
  expect(await millrace('backup --allow-partial', directory)).toMatchObject({ code: 0, err: lacking })
  expect(await millrace('restore --verify-only', directory)).toMatchObject({ code: 0, err: lacking })
}, 60_000)
