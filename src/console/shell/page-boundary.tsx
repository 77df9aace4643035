/** Keeps the navigation usable if a page fails to render. */
import { Component, type ReactNode } from 'react'
import { ErrorAlert } from '../ui/states.tsx'

interface State {
  readonly error: Error | null
}

export class PageBoundary extends Component<{ readonly children: ReactNode }, State> {
  override state: State = { error: null }

  static getDerivedStateFromError(error: Error): State {
    return { error: new Error(`Cannot show this page: ${error.message}`) }
  }

  override render(): ReactNode {
    return this.state.error === null ? this.props.children : <ErrorAlert error={this.state.error} />
  }
}
