import { expect, test } from 'vitest';
import { openApiDocument } from '../../src/api/v1/openapi.ts';
import { operations } from '../../src/contract/index.ts';
import { sourceFiles } from './imports.ts';

// To regenerate the document, run: npm run unit -- test/tidy/openapi.test.ts --update
test('the checked-in OpenAPI document is current', async () => {
  await expect(`${JSON.stringify(openApiDocument(), null, 2)}\n`).toMatchFileSnapshot(
    '../../docs/reference/openapi.json',
  );
});

test('each operation has its own ID', () => {
  const ids = Object.values(operations).map(({ id }) => id);
  expect(ids).toEqual([...new Set(ids)]);
});

test('each title names one schema, because it becomes the name of a component', () => {
  const schemas = new Map<string, string>();
  JSON.stringify(operations, (_key, value) => {
    if (typeof value?.title !== 'string') return value;
    const text = JSON.stringify(value);
    expect(schemas.get(value.title) ?? text).toBe(text);
    schemas.set(value.title, text);
    return value;
  });
});

test("no client bypasses the contract with a path of its own: use v1('GET /PATH')", () => {
  const clients = ['src/cli', 'src/client', 'src/lab', 'src/migrate', 'src/provision', 'web'].flatMap(sourceFiles);
  const offenders = clients.filter(({ path, text }) => !path.endsWith('.test.ts') && text.includes('/ruche/v1'));
  expect(offenders.map(({ path }) => path)).toEqual([]);
});
