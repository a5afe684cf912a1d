import { expect, test } from 'vitest';
import { SecretMask } from './secret-mask.ts';

const maskOf = (values: string[]) => new SecretMask(new Map(values.map((value) => [value, Buffer.from(value)])));

test.each([
  [['sécrets\n'], 'a sécretssécrets séc', 'a ******** séc'],
  [['pass', 'password'], 'password pass', '**** ****'],
  [['one\ntwo\n'], 'one\ntwo\n', '****\n'],
  [['', '1'], 'step 1', 'step 1'],
])('masks %j wherever the output is split', (values, output, expected) => {
  const bytes = Buffer.from(output);
  for (let split = 0; split <= bytes.length; split++) {
    const mask = maskOf(values);
    expect(mask.write(bytes.subarray(0, split)) + mask.write(bytes.subarray(split)) + mask.end()).toBe(expected);
  }
});

test('delays only what may be the start of a secret', () => {
  expect(maskOf(['password']).write(Buffer.from('50% pa'))).toBe('50% ');
});
