import { describe, expect, expectTypeOf, test } from 'vitest';
import {
  baseError,
  defineErrors,
  deserializeError,
  type ErrorCode,
  errorFromWire,
  errorToWire,
  invalidArgument,
  isRetryable,
  RucheError,
  serializeError,
} from './errors.ts';

const testError = defineErrors({
  'bad-name': invalidArgument(({ name }: { name: string }) => `bad name ${name}`),
  locked: { kind: 'unavailable', message: () => 'locked' },
  busy: { kind: 'internal', retryable: true, message: () => 'busy' },
});

describe('defineErrors', () => {
  test('formats the message with the gRPC prefix and keeps the cause', () => {
    const cause = new Error('inner');
    const error = testError('bad-name', { name: 'x', cause });
    expect(error).toBeInstanceOf(RucheError);
    expect(error).toMatchObject({ code: 'bad-name', kind: 'invalid', params: { name: 'x' }, cause });
    expect(error.message).toBe('rpc error: code = InvalidArgument desc = bad name x');
  });

  test('takes retryability from the definition and not from the kind', () => {
    expect([testError('locked'), testError('busy'), new Error('x')].map(isRetryable)).toEqual([false, true, false]);
  });

  test('rejects missing parameters and unknown codes at compile time', () => {
    type Arguments = Parameters<typeof testError<'bad-name'>>;
    expectTypeOf<['bad-name', { name: string }]>().toExtend<Arguments>();
    expectTypeOf<['bad-name']>().not.toExtend<Arguments>();
    expectTypeOf<['bad-name', { nmae: string }]>().not.toExtend<Arguments>();
    expectTypeOf<'no-such-code'>().not.toExtend<ErrorCode>();
  });
});

describe('errors from another node', () => {
  const sent = errorToWire(baseError('queue-full', { what: 'pulls', limit: 3, cause: new Error('secret') }));

  test('keep their fields but not their parameters or cause', () => {
    const received = errorFromWire(sent);
    expect(received).toMatchObject({ code: 'queue-full', kind: 'unavailable', retryable: true, message: sent.message });
    expect(received?.params).toEqual({});
    expect(received?.cause).toBeUndefined();
  });

  test('have a bounded message', () => {
    expect(errorFromWire({ ...sent, message: 'x'.repeat(10_000) })?.message).toHaveLength(4_096);
  });

  test.each([{ code: 'ENOSPC' }, { code: 'x'.repeat(65) }, { kind: 'constructor' }, { retryable: 1 }, { message: {} }])(
    'are rejected with %j',
    (change) => expect(errorFromWire({ ...sent, ...change })).toBeUndefined(),
  );
});

test('an error from another thread keeps its fields and its causes', () => {
  const cause = Object.assign(new Error('disk full'), { code: 'ENOSPC' });
  const received = deserializeError(structuredClone(serializeError(testError('busy', { cause }))));
  expect(isRetryable(received)).toBe(true);
  expect(received).toMatchObject({ code: 'busy', kind: 'internal', message: 'busy', cause: { code: 'ENOSPC' } });
});
