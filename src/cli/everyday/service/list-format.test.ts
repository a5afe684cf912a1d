import { expect, test } from 'vitest';
import { formatRows } from './list-format.ts';

const fields = ['Name', 'Error'];
const rows = [
  { Name: 'shop_web.1', Error: 'one\ttwo\nthree' },
  { Name: 'db.1', Error: '' },
];

test.each(['json', '{{json .}}'])('%s prints one object per line', (format) => {
  expect(formatRows(format, fields, rows).map((line) => JSON.parse(line))).toEqual(rows);
});

test('a value cannot add lines or columns to the output of a template', () => {
  expect(formatRows('{{.Name}}\\t{{.Error}}', fields, rows)).toEqual(['shop_web.1\tone two three', 'db.1\t']);
});

test('a table has a header and aligned columns', () => {
  const table = formatRows('table {{.Name}}\\t{{.Error}}', fields, rows);
  expect(table).toEqual(['NAME        ERROR', 'shop_web.1  one two three', 'db.1']);
});

test('an unknown field is an error, even without rows', () => {
  expect(() => formatRows('{{.Nmae}}', fields, [])).toThrow(/^invalid --format: expansion.*Nmae.*are Name, Error$/);
});
