/**
 * The one dialog of the page. It keeps its content as it was when it opened, and outlives the button that opened it. So neither a
 * refresh nor a row that moves can change what the user is about to confirm.
 */
import { Modal } from '@mantine/core'
import { createContext, useMemo, useState, type ReactNode } from 'react'
import { hrefOf, useRoute } from '../route.ts'

export interface DialogContent {
  readonly title: string
  readonly isWide: boolean
  readonly children: ReactNode
}

export interface DialogControl {
  readonly close: () => void
  /** Set by the form: stops a change that is pending. If there was one, it returns true, and the dialog stays open to say so. */
  interrupt: () => boolean
}

export const OpenDialogContext = createContext<(content: DialogContent) => void>(() => undefined)
export const DialogControlContext = createContext<DialogControl | null>(null)

export function DialogHost({ children }: { readonly children: ReactNode }): ReactNode {
  const page = hrefOf(useRoute().path)
  const [shown, setShown] = useState<(DialogContent & { readonly id: number; readonly page: string }) | null>(
    null,
  )
  const [closedId, setClosedId] = useState(0)
  const id = shown?.id ?? 0
  const control = useMemo(
    (): DialogControl => ({ close: () => setClosedId((last) => Math.max(last, id)), interrupt: () => false }),
    [id],
  )
  if (shown !== null && shown.page !== page && closedId < id) setClosedId(id)
  return (
    <OpenDialogContext value={(content) => setShown({ ...content, id: id + 1, page })}>
      {children}
      <Modal
        opened={closedId < id}
        onClose={() => cancel(control)}
        title={shown?.title}
        size={shown?.isWide === true ? 760 : 480}
        closeOnClickOutside={false}
      >
        <DialogControlContext key={id} value={control}>
          {shown?.children}
        </DialogControlContext>
      </Modal>
    </OpenDialogContext>
  )
}

export function cancel(control: DialogControl): void {
  if (!control.interrupt()) control.close()
}
