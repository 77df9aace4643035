// What Node loads of a package: the command and the library in a few files. Of 600 files, to find and link them takes a broker longer
// than all the rest of its start, and a seventh of its memory (docs/decisions/0008-few-files-for-node.md).
import { chmodSync } from 'node:fs'
import { defineConfig } from 'vite'

const LIBRARY = ['index', 'client', 'testing', 'kafkajs', 'protocol']

export default defineConfig({
  publicDir: false,
  // npx gives leave to run the command when it sees a checkout for the first time, and not to one that was built anew since.
  plugins: [{ name: 'executable', writeBundle: () => chmodSync('dist/cli/main.js', 0o755) }],
  build: {
    ssr: true,
    outDir: 'dist',
    emptyOutDir: false,
    target: 'node20',
    reportCompressedSize: false,
    rolldownOptions: {
      input: {
        'cli/main': 'cli/main.ts',
        'lib/records-worker': 'src/node/records-worker.ts',
        ...Object.fromEntries(LIBRARY.map((name) => [`lib/${name}`, `src/${name}.ts`])),
      },
      output: {
        entryFileNames: '[name].js',
        // Without hashes, so that one build replaces the files of the one before; a broker that runs may yet load some of them.
        chunkFileNames: 'lib/shared-[name].js',
        minifyInternalExports: false,
        keepNames: true,
        // Lines and names stay, as stack traces show them. What goes is what Node would only read over, and characters for which it
        // would keep the whole text with two bytes each.
        comments: false,
        minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
      },
    },
  },
})
