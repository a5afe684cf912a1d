import { expect, test } from 'vitest';
import { forwardAuthType, rateLimitType, responseHeadersType } from './ingress-option-types.ts';

test('parses one header from each line, and an empty value', () => {
  expect(responseHeadersType.parse('Link: <https://a.test>, <b>\r\n\nServer:\n')).toEqual([
    { Name: 'Link', Value: '<https://a.test>, <b>' },
    { Name: 'Server', Value: '' },
  ]);
});

test.each([
  'A',
  'A B: c',
  ':status: 200',
  'A: b\rC: d',
  'A: \0',
  'A: \u010a',
  'A: b\na: c',
  'content-LENGTH: 1',
  'Set-Cookie: a=b',
])('rejects the headers %j', (text) => expect(responseHeadersType.parse(text)).toBeUndefined());

test.each(['10', '0/s', '1000001/s', '10/5m', '1.5/s', '10/s\n'])('rejects the rate limit %j', (text) => {
  expect(rateLimitType.parse(text)).toBeUndefined();
});

test.each([
  'auth',
  'https://auth/',
  'http://a@b/',
  'http://auth:0/',
  'http://auth/a b',
  "http://auth/'",
  'http://auth/\n',
])('rejects the authentication service %j', (text) => expect(forwardAuthType.parse(text)).toBeUndefined());
