/** Defaults of Mantine's components. Colours and fonts are in theme.css. */
import { createTheme } from '@mantine/core'

/** Locking the scroll position injects a style element, which the page's policy forbids. */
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
