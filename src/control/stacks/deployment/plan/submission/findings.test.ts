import { expect, test } from 'vitest';
import { finding, refusal, warning } from '../../../../runtime/write-context.ts';
import { enforceRefusals } from './findings.ts';

test('one error has all refusals with their lines, and nothing else', () => {
  const others = [warning('outage', 'web', 'a note'), finding('question', 'data-at-risk', 'db', 'a question')];
  expect(() => enforceRefusals(others)).not.toThrow();
  const refusals = ['db', 'files'].map((name) => refusal('setting', name, 'it has no backup', 'backup: off'));
  expect(() => enforceRefusals([...others, ...refusals, ...refusals])).toThrow(
    /^the plan is refused for 2 reasons:\n {2}db: it has no backup. If you want that, add: backup: off\n {2}files: [^\n]*$/,
  );
});
