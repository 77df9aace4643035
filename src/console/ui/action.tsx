/**
 * Every change that the console makes is an `Action`: a button that opens an `ActionForm`. This is the one place that
 * hides it from a read-only console, and from a user without the permissions.
 */
import { ActionIcon, Alert, Button, Group, Stack, Text, TextInput } from '@mantine/core'
import { useMutation } from '@tanstack/react-query'
import type { LucideIcon } from 'lucide-react'
import { useContext, useEffect, useRef, useState, type MouseEvent, type ReactNode } from 'react'
import { useMay, type Need } from '../session/permissions.ts'
import { useSession } from '../session/session.ts'
import { cancel, DialogControlContext, OpenDialogContext } from './dialog.tsx'
import { NoticeContext } from './notices.tsx'
import { visible } from './format.ts'
import { ErrorAlert } from './states.tsx'

interface ActionProps {
  readonly label: string
  /** Follows the label in the dialog's title. */
  readonly detail?: string | null
  readonly icon: LucideIcon
  /** The button's appearance. Use `icon` in table rows. */
  readonly look?: 'primary' | 'default' | 'icon'
  readonly isWide?: boolean
  /** The permissions that the action needs. Without them, the button is hidden. */
  readonly needs: readonly Need[]
  /** The dialog's content. It keeps the props that it had at the click, and each use starts with empty fields. */
  readonly children: ReactNode
}

export function Action({
  label,
  detail = null,
  icon: Icon,
  look = 'default',
  isWide = false,
  needs,
  children,
}: ActionProps): ReactNode {
  const openDialog = useContext(OpenDialogContext)
  const isPermitted = useMay(needs)
  if (useSession().isReadOnly || !isPermitted) return null
  const title = visible(label)
  const open = (event: MouseEvent): void => {
    // A click in a table must not reach its row.
    event.stopPropagation()
    openDialog({ title: detail === null ? title : `${title}: ${visible(detail)}`, isWide, children })
  }
  return look === 'icon' ? (
    <ActionIcon
      variant="subtle"
      color="gray"
      aria-label={title}
      title={title}
      aria-haspopup="dialog"
      onClick={open}
    >
      <Icon size={15} />
    </ActionIcon>
  ) : (
    <Button
      variant={look === 'primary' ? 'filled' : 'default'}
      leftSection={<Icon size={15} />}
      aria-haspopup="dialog"
      onClick={open}
    >
      {title}
    </Button>
  )
}

/** Makes a change, and returns the sentence that confirms it. It passes the options to each call, so that Cancel stops it. */
export type Run = (options: { readonly signal: AbortSignal }) => Promise<string>

interface FormProps {
  readonly submit: string
  readonly run: Run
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
  const dialog = useContext(DialogControlContext)!
  const notify = useContext(NoticeContext)
  /** The attempt that is pending or has succeeded. State would change only at the next render, which a double click precedes. */
  const attempt = useRef<AbortController>(null)
  const [wasStopped, setStopped] = useState(false)
  const { mutate, isPending, isSuccess, error } = useMutation({
    mutationFn: ({ signal }: AbortController) => run({ signal }),
    onSuccess: (text) => {
      notify({ text })
      dialog.close()
    },
    onError: () => (attempt.current = null),
    // A preview stays as it is. After a refusal, a second click would otherwise confirm a new one that nobody has read.
    onSettled: () =>
      void queries.invalidateQueries({ predicate: ({ meta }) => meta?.['isPreview'] !== true }),
  })
  useEffect(() => {
    dialog.interrupt = () => {
      if (attempt.current?.signal.aborted !== false) return false
      attempt.current.abort()
      setStopped(true)
      return true
    }
    return () => attempt.current?.abort()
  }, [dialog])
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        if (attempt.current !== null || isDisabled) return
        setStopped(false)
        mutate((attempt.current = new AbortController()))
      }}
    >
      <Stack>
        {children}
        {wasStopped && !isSuccess && (
          <Alert color="yellow">
            Stopped. If a broker had received the change, it may be made all the same. Check that before you
            try again.
          </Alert>
        )}
        {error !== null && !wasStopped && <ErrorAlert error={error} />}
        <Group justify="flex-end" gap="xs" className="dialog-buttons">
          <Button variant="default" onClick={() => cancel(dialog)}>
            Cancel
          </Button>
          <Button
            type="submit"
            color={isDestructive ? 'red' : 'blue'}
            loading={isPending || isSuccess}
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
