/** Keyboard shortcuts, and the dialog that lists them. */
import { ActionIcon, Group, Kbd, Modal, Stack } from '@mantine/core'
import { useWindowEvent } from '@mantine/hooks'
import { Keyboard } from 'lucide-react'
import { useRef, useState, type ReactNode } from 'react'
import { navigate } from '../route.ts'
import { SECTIONS } from './sections.tsx'

const LISTED = [
  ...SECTIONS.map(({ label, key }) => ({ label: `Go to ${label}`, keys: ['g', key] })),
  { label: 'Filter the page', keys: ['/'] },
  { label: 'Move between rows', keys: ['↑', '↓'] },
  { label: 'Close a dialog', keys: ['Esc'] },
  { label: 'Show this list', keys: ['?'] },
]

export function Shortcuts(): ReactNode {
  const [isOpen, setOpen] = useState(false)
  const isAfterPrefix = useRef(false)
  useWindowEvent('keydown', (event) => {
    const isTyping = (event.target as Element).closest('input, textarea, select, [role=dialog]') !== null
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return
    const section = isAfterPrefix.current ? SECTIONS.find(({ key }) => key === event.key) : undefined
    isAfterPrefix.current = section === undefined && event.key === 'g'
    if (section !== undefined) navigate(section.path)
    else if (event.key === '?') setOpen(true)
    else if (event.key === '/') {
      event.preventDefault()
      document.querySelector<HTMLElement>('input[type=search]')?.focus()
    }
  })
  return (
    <>
      <ActionIcon
        variant="subtle"
        color="gray"
        aria-label="Keyboard shortcuts"
        title="Keyboard shortcuts"
        onClick={() => setOpen(true)}
      >
        <Keyboard size={16} />
      </ActionIcon>
      <Modal opened={isOpen} onClose={() => setOpen(false)} title="Keyboard shortcuts" size="sm">
        <Stack gap="xs">
          {LISTED.map(({ label, keys }) => (
            <Group key={label} justify="space-between">
              {label}
              <Group gap={4}>
                {keys.map((key, index) => (
                  <Kbd key={index}>{key}</Kbd>
                ))}
              </Group>
            </Group>
          ))}
        </Stack>
      </Modal>
    </>
  )
}
