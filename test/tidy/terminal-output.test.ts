import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

/** The files that write to a terminal themselves. All other text loses its control characters in output.ts. */
const DIRECT_WRITERS = [
  // It connects the user to a process, as `docker exec` does.
  'src/cli/everyday/tasks/attach.ts',
  // It draws the whole screen, and makes each row printable.
  'src/cli/monitoring/top/terminal.ts',
  'src/cli/shared/output.ts',
];

test('commands print through src/cli/shared/output.ts', () => {
  const writesDirectly = (file: string) =>
    /(\bstd(out|err)|process\[\w+\])\.write\(|\bconsole\.\w+\(/.test(readFileSync(file, 'utf8'));
  const files = globSync('src/{cli,client,provision}/**/*.ts').filter((file) => !file.endsWith('.test.ts'));
  expect(files.filter(writesDirectly).sort()).toEqual(DIRECT_WRITERS);
});
