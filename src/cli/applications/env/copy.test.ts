import { expect, test } from 'vitest';
import { NOTHING_DEPLOYED } from '../../../compose/index.ts';
import { copyOfVariables } from './copy.ts';

const source = {
  ...NOTHING_DEPLOYED,
  Variables: { Generation: 1, Values: { OWN: 'a', FOREIGN: 'b' } },
  OtherAuthors: { Variables: { OWN: [], FOREIGN: ['bob'] }, ReplacedLines: {}, Files: {}, Directories: {} },
};

test('replaces only the variables that the user names', () => {
  expect(copyOfVariables('shop', source, [], ['bob'])).toMatchObject({ KeepExisting: true, Variables: { length: 2 } });
  expect(copyOfVariables('shop', source, ['OWN'], [])).toEqual({
    KeepExisting: false,
    Variables: [{ Name: 'OWN', Value: 'a' }],
  });
});

test("does not make the caller the author of another operator's value without trust", () => {
  expect(() => copyOfVariables('shop', source, [], [])).toThrow('--trust bob');
});

test('refuses a name without a stored value', () => {
  expect(() => copyOfVariables('shop', source, ['constructor'], [])).toThrow('no stored variable constructor');
});

test('copies no secrets, because a staging copy must not get the keys of production', () => {
  expect(copyOfVariables('shop', NOTHING_DEPLOYED, [], [])).toEqual({ Variables: [], KeepExisting: true });
});
