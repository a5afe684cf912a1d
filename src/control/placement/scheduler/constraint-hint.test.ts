import { expect, test } from 'vitest';
import { parseConstraints } from '../../../model/index.ts';
import { unknownKeyHint } from './constraint-hint.ts';

test.each([
  ['node.lables.disk==ssd', 'node.labels.disk'],
  ['node.hostnam==a', 'node.hostname'],
  ['hostname==a', 'node.hostname'],
  ['rol==manager', 'node.role'],
  ['region!=east', 'node.labels.region'],
  ['engine.label.zone==a', 'engine.labels.zone'],
])('for %s suggests %s', (text, key) => {
  expect(unknownKeyHint(parseConstraints([text]))).toContain(`did you mean '${key}'?`);
});

test('gives no hint for valid keys', () => {
  expect(unknownKeyHint(parseConstraints(['node.id==a', 'NODE.Role==manager', 'node.labels.x==y']))).toBeUndefined();
});
