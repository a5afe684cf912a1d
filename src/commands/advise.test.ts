import { expect, test } from 'vitest';
import { defineErrors } from '../base/index.ts';
import { advise } from './advise.ts';

const restart = { Kind: 'restart', Service: 'a b' } as const;
const status = { Kind: 'show-status' } as const;

test('renders each remedy as its command, and keeps those of nested advice', () => {
  const advice = advise`${2} tasks failed; ${advise`see "${status}"`},\nor run: ${restart}`;
  expect(advice.text).toBe(`2 tasks failed; see "ruche status",\nor run: ruche restart 'a b'`);
  expect(advice.remedies).toEqual([status, restart]);
});

test('an error has the remedies of its definition and of its reason', () => {
  const testError = defineErrors({
    plain: { kind: 'invalid', message: ({ reason }: { reason: string }) => `failed: ${reason}` },
    advised: { kind: 'invalid', rpc: 'Unknown', message: () => advise`run: ${status}` },
  });
  expect(testError('plain', { reason: 'no' }).remedies).toEqual([]);
  expect(testError('plain', { reason: advise`run: ${status}` })).toMatchObject({
    message: 'failed: run: ruche status',
    params: { reason: 'run: ruche status' },
    remedies: [status],
  });
  expect(testError('advised')).toMatchObject({
    message: 'rpc error: code = Unknown desc = run: ruche status',
    remedies: [status],
  });
});
