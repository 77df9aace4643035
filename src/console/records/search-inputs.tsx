/** The input fields for a record search. */
import { NativeSelect, TextInput } from '@mantine/core'
import type { ReactNode } from 'react'
import { setParameters, useParameter } from '../route.ts'
import { FilterInput } from '../ui/filter-input.tsx'
import { KEY_FORMATS } from './keys.ts'
import { SEARCH_KINDS } from './search.ts'

export function SearchInputs(): ReactNode {
  const [mode] = useParameter('from')
  const [kind] = useParameter('by')
  const [name, setName] = useParameter('name')
  const [keyFormat, setKeyFormat] = useParameter('keys')
  const hasName = kind === 'header' || kind === 'field'
  // Choosing a search kind switches from the live tail to the oldest records, because an exact search is usually for an older record.
  const setKind = (by: string): void =>
    setParameters({ by, scope: '', from: mode === '' || mode === 'live' ? 'oldest' : mode })
  return (
    <>
      <NativeSelect
        aria-label="Search by"
        data={SEARCH_KINDS}
        value={kind === '' ? 'text' : kind}
        onChange={(event) => setKind(event.target.value)}
      />
      {hasName && (
        <TextInput
          aria-label={kind === 'header' ? 'Header to find' : 'Field to find'}
          placeholder={kind === 'header' ? 'Header name' : 'Path, such as customer.id'}
          w={210}
          value={name}
          onChange={(event) => setName(event.target.value)}
        />
      )}
      <FilterInput
        label={
          hasName
            ? 'Exact value, or empty for any'
            : kind === 'key'
              ? 'Key to find'
              : 'Filter keys, values, headers'
        }
      />
      <NativeSelect
        aria-label="Show keys as"
        data={KEY_FORMATS}
        value={keyFormat === '' ? 'auto' : keyFormat}
        onChange={(event) => setKeyFormat(event.target.value)}
      />
    </>
  )
}
