import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const read = (path: string) => readFileSync(new URL(path, new URL('../../', import.meta.url)), 'utf8');

const rows = read('test/conformance/checklist.md')
  .split('\n')
  .flatMap((line) => {
    const [, number, , coverage] = /^\| (\d+) \| (.*?) \| (.*) \|$/.exec(line) ?? [];
    return number === undefined || coverage === undefined ? [] : [{ number: Number(number), coverage }];
  });

test('the checklist has items 1 to 30', () => {
  expect(rows.map(({ number }) => number)).toEqual(Array.from({ length: 30 }, (_, at) => at + 1));
});

test.each(rows)('item $number is covered by existing tests or marked as not built', ({ coverage }) => {
  const testReferences = [...coverage.matchAll(/`([^`]+\.(?:ts|jsonl))` › ((?:(?!; `|; not built:).)+)/g)];
  expect(testReferences.length > 0 || coverage.startsWith('not built: ')).toBe(true);
  for (const [, path = '', title = ''] of testReferences) {
    const name = path.endsWith('.jsonl') ? `"name":"${title}` : title;
    expect(read(path), `${path} › ${title}`).toContain(name);
  }
});
