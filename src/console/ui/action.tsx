/**
 * Every change that the console makes is an `Action`: a button that opens an `ActionForm`. This is the one place that
 * hides it from a read-only console, and from a user without the permissions.
 */
import { ActionIcon, Button, Group, Modal, Stack, Text, TextInput } from '@mantine/core'
import { useMutation } from '@tanstack/react-query'
import type { LucideIcon } from 'lucide-react'
import { createContext, useContext, useState, type ReactNode } from 'react'
import { useMay, type Need } from '../session/permissions.ts'
import { useSession } from '../session/session.ts'
import { NoticeContext } from './notices.tsx'
import { visible } from './format.ts'
import { ErrorAlert } from './states.tsx'

interface ActionProps {
  readonly label: string
  readonly icon: LucideIcon
  /** The button's appearance. Use `icon` in table rows. */
  readonly look?: 'primary' | 'default' | 'icon'
  readonly isWide?: boolean
  /** The permissions that the action needs. Without them, the button is hidden. */
  readonly needs: readonly Need[]
  /** The dialog's content. It is mounted only while the dialog is open, so each use starts with empty fields. */
  readonly children: ReactNode
}

const CloseContext = createContext<() => void>(() => undefined)

export function Action({
  label,
  icon: Icon,
  look = 'default',
  isWide = false,
  needs,
  children,
}: ActionProps): ReactNode {
  const [isOpen, setOpen] = useState(false)
  const isPermitted = useMay(needs)
  if (useSession().isReadOnly || !isPermitted) return null
  const title = visible(label)
  const open = (): void => setOpen(true)
  const close = (): void => setOpen(false)
  return (
    <>
      {look === 'icon' ? (
        <ActionIcon variant="subtle" color="gray" aria-label={title} title={title} onClick={open}>
          <Icon size={15} />
        </ActionIcon>
      ) : (
        <Button
          variant={look === 'primary' ? 'filled' : 'default'}
          leftSection={<Icon size={15} />}
          onClick={open}
        >
          {title}
        </Button>
      )}
      <Modal
        opened={isOpen}
        onClose={close}
        title={title}
        size={isWide ? 760 : 480}
        closeOnClickOutside={false}
      >
        <CloseContext value={close}>{children}</CloseContext>
      </Modal>
    </>
  )
}

interface FormProps {
  readonly submit: string
  /** Makes the change, and returns the sentence that confirms it. */
  readonly run: () => Promise<string>
  readonly isDestructive?: boolean
  readonly isDisabled?: boolean
  readonly children: ReactNode
}

export function ActionForm({
  submit,
  run,
  isDestructive = false,
  isDisabled = false,
  children,
}: FormProps): ReactNode {
  const { queries } = useSession()
  const close = useContext(CloseContext)
  const notify = useContext(NoticeContext)
  const { mutate, isPending, error } = useMutation({
    mutationFn: run,
    onSuccess: (text) => {
      notify({ text })
      close()
      void queries.invalidateQueries()
    },
  })
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        if (!isPending && !isDisabled) mutate()
      }}
    >
      <Stack>
        {children}
        {error !== null && <ErrorAlert error={error} />}
        <Group justify="flex-end" gap="xs">
          <Button variant="default" onClick={close}>
            Cancel
          </Button>
          <Button
            type="submit"
            color={isDestructive ? 'red' : 'blue'}
            loading={isPending}
            disabled={isDisabled}
          >
            {submit}
          </Button>
        </Group>
      </Stack>
    </form>
  )
}

interface ConfirmProps extends Pick<FormProps, 'submit' | 'run'> {
  /** A phrase that the user must type to confirm. */
  readonly phrase?: string
  /** A description of the action's consequences. */
  readonly children: string
}

export function ConfirmForm({ submit, run, phrase, children }: ConfirmProps): ReactNode {
  const [typed, setTyped] = useState('')
  return (
    <ActionForm submit={submit} run={run} isDestructive isDisabled={phrase !== undefined && typed !== phrase}>
      <Text size="sm" className="wrapping">
        {visible(children)}
      </Text>
      {phrase !== undefined && (
        <TextInput
          label={`Type ${phrase} to confirm`}
          className="wrapping"
          data-autofocus
          autoComplete="off"
          value={typed}
          onChange={(event) => setTyped(event.target.value)}
        />
      )}
    </ActionForm>
  )
}
