// millrace/events: one small file for pages, and its CommonJS form for Jest.
import { defineConfig } from 'vite'

export default defineConfig({
  publicDir: false,
  build: {
    lib: { entry: 'src/events.ts', formats: ['es', 'cjs'], fileName: 'events' },
    outDir: 'dist/events',
    target: 'es2022',
    rolldownOptions: { output: { minify: true } },
  },
})
