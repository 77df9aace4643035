/** Defaults of Mantine's components. Colours and fonts are in theme.css. */
import { createTheme } from '@mantine/core'

/**
 * Shared properties of overlays. Scroll locking is off, because it injects a style element, which the page's Content Security
 * Policy forbids.
 */
const OVERLAY = { lockScroll: false, closeButtonProps: { 'aria-label': 'Close' } }

export const theme = createTheme({
  respectReducedMotion: true,
  cursorType: 'pointer',
  components: {
    Modal: { defaultProps: { ...OVERLAY, padding: 'lg', yOffset: '8vh' } },
    Drawer: {
      defaultProps: {
        ...OVERLAY,
        padding: 'lg',
        position: 'right',
        overlayProps: { backgroundOpacity: 0.25 },
      },
    },
    Badge: { defaultProps: { variant: 'light', radius: 'sm', tt: 'none', fw: 600 } },
  },
})
