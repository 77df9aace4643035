import { describe, expect, it } from 'vitest'
import { LEFT_OUT, SCENES } from '../../bench/load/call-scenes.ts'
import { Admin } from '../../src/client/admin/admin.ts'
import { Jobs } from '../../src/client/jobs/jobs.ts'

const methods = Object.entries({ jobs: Jobs, admin: Admin }).flatMap(([prefix, { prototype }]) =>
  Object.getOwnPropertyNames(prototype)
    .filter((name) => name !== 'constructor')
    .map((name) => `${prefix}.${name}`),
)
const measured = Object.values(SCENES)
  .flatMap(({ rows }) => Object.entries(rows))
  .flatMap(([name, { call }]) =>
    (name.match(/\b(jobs|admin)\.\w+/g) ?? []).filter((method) =>
      String(call).includes(`.${method.split('.')[1]}(`),
    ),
  )

describe('the table of the workload `calls`', () => {
  it('has a row that calls each public method of the handle and of Admin, or a reason to leave it out', () => {
    expect([...new Set(measured), ...Object.keys(LEFT_OUT)].sort()).toEqual(methods.sort())
  })
})
