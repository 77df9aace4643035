// Lint with type information: what the compiler does not catch and a reviewer would (promises nobody awaits,
// switches that miss a case, conditions that are always true).
import tseslint from 'typescript-eslint'
import { noUnboundedSpread } from './scripts/no-unbounded-spread.js'

const DEFAULT_EXPORT = {
  selector: 'ExportDefaultDeclaration',
  message: 'Export by name, so that a search finds every use.',
}
const FUNCTION_ASSIGNED_TO_PROPERTY = {
  selector: 'AssignmentExpression[left.type="MemberExpression"] > :function.right',
  message:
    'V8 allocates this function in the old generation, where it keeps its request until a full collection. Assign it to a constant first.',
}

export default tseslint.config(
  {
    ignores: [
      'build/',
      'dist/',
      'node_modules/',
      'bench-results/',
      'eslint.config.js',
      'test/golden/',
      'test/package/fixtures/',
    ],
  },
  ...tseslint.configs.strictTypeChecked,
  {
    languageOptions: {
      parserOptions: {
        project: ['tsconfig.json', 'src/console/tsconfig.json', 'test/tsconfig.json'],
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/restrict-template-expressions': [
        'error',
        { allowNumber: true, allowBoolean: true },
      ],
      '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
      '@typescript-eslint/no-non-null-assertion': 'off', // the byte code indexes arrays whose bounds it has checked
      '@typescript-eslint/no-unnecessary-type-annotations': 'off', // the source states its types
      '@typescript-eslint/require-await': 'off', // ports are asynchronous; an adapter need not be
      'no-restricted-syntax': ['error', DEFAULT_EXPORT],
      eqeqeq: 'error',
      'no-console': 'error',
      'no-duplicate-imports': 'error',
    },
  },
  {
    files: ['{src,cli}/**/*.{ts,tsx}'],
    plugins: { millrace: { rules: { 'no-unbounded-spread': noUnboundedSpread } } },
    rules: { 'millrace/no-unbounded-spread': 'error' },
  },
  {
    // Tests need no type annotations. Type information still finds their unawaited promises.
    files: ['test/**'],
    rules: {
      ...tseslint.configs.disableTypeChecked.rules,
      '@typescript-eslint/no-floating-promises': 'error',
      '@typescript-eslint/no-misused-promises': ['error', { checksVoidReturn: false }],
    },
  },
  {
    files: [
      '**/*.config.ts',
      '**/*.{js,mjs,cjs}',
      'examples/**',
      'scripts/{jsdom-inject,platform-decoder}.ts',
    ],
    extends: [tseslint.configs.disableTypeChecked],
  },
  {
    // They implement the members that are deprecated for programs.
    files: ['src/server/broker.ts', 'src/node/test-*.ts', 'src/sim/**'],
    rules: { '@typescript-eslint/no-deprecated': 'off' },
  },
  {
    // Code that runs for each request or record.
    files: [
      'src/broker/{dispatch,forwarding,produce}/**',
      'src/broker/handlers/{*,records/*}.ts',
      'src/log/{journal,read,write}/**',
      'src/client/queue/handler-pool.ts',
    ],
    rules: { 'no-restricted-syntax': ['error', DEFAULT_EXPORT, FUNCTION_ASSIGNED_TO_PROPERTY] },
  },
  // Their tools require default exports.
  { files: ['**/*.config.ts', 'examples/nextjs/**'], rules: { 'no-restricted-syntax': 'off' } },
  {
    files: ['src/env/node/**', 'cli/**', 'bench/**', 'examples/**', 'scripts/**', 'test/**', 'deploy/**'],
    rules: { 'no-console': 'off' },
  },
)
