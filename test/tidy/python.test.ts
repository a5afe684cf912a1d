import { globSync, readFileSync } from 'node:fs';
import { type Diagnostic, PositionEncoding, Workspace } from '@astral-sh/ruff-wasm-nodejs';
import { expect, test } from 'vitest';

/** The recipes run on Debian 13. The rules are those of Pyflakes and Bugbear, and the errors of pycodestyle and Pylint. */
const settings = { 'target-version': 'py313', lint: { select: ['F', 'B', 'E4', 'E7', 'E9', 'PLE'] } };
const ruff = new Workspace(settings, PositionEncoding.Utf16);

function lint(source: string): string[] {
  const diagnostics: Diagnostic[] = ruff.check(source);
  return diagnostics.map(({ start_location, code, message }) => `line ${start_location.row}: ${code} ${message}`);
}

test('Ruff finds an undefined name', () => {
  expect(lint('print(missing)\n')).toEqual([expect.stringContaining('F821')]);
});

test.for(globSync('recipes/**/*.py'))('%s passes Ruff', (file) => {
  expect(lint(readFileSync(file, 'utf8'))).toEqual([]);
});
