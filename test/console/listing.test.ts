/** The console's warning about a list that lacks the items of an offline coordinator. */
import { MantineProvider } from '@mantine/core'
import { createElement } from 'react'
import { renderToStaticMarkup } from 'react-dom/server'
import { expect, it } from 'vitest'
import { GapAlert, readListing } from '../../src/console/ui/listing.tsx'

const render = ({ gap }) =>
  renderToStaticMarkup(createElement(MantineProvider, null, createElement(GapAlert, { gap })))

it('shows what a listing lacks, and nothing for a complete one', async () => {
  const partial = await readListing(async ({ onIncomplete }) => {
    onIncomplete({ topic: '__consumer_offsets', partitions: [2], message: 'partition 2 has no leader' })
    return ['a']
  })
  expect(partial.rows).toEqual(['a'])
  expect(render(partial)).toContain('The list may be incomplete: partition 2 has no leader.')
  expect(render(await readListing(async () => []))).not.toContain('role="alert"')
})
