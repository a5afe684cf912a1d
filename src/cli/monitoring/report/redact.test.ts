import { expect, test } from 'vitest';
import { createRedactor } from './redact.ts';

const redact = createRedactor(['DB_PASSWORD=abc1', 'GREETING=two\nlines', 'NAME=shop', 'UNSET']);

test.each([
  ['shop_db: access denied for abc1', 'shop_db: access denied for [hidden]'],
  ['invalid value "two\\nlines"', 'invalid value "[hidden]"'],
  ['invalid variable REMOVED="a b" here', 'invalid variable REMOVED=[hidden] here'],
  ['the backup command exited with code 1: a row', 'the backup command exited with code 1'],
  ['invalid environment variable: "db.url=a \\" b"', 'invalid environment variable: "db.url=[hidden]"'],
  ['data: username=u,password=p4ss,ro', 'data: username=u,password=[hidden],ro'],
  ['exec: "redis --requirepass p4ss": not found', 'exec: "[hidden]": not found'],
  ['exec: "/app -p x": stat /app -p x: no such file', 'exec: "[hidden]": stat [hidden]: no such file'],
  ['join with SWMTKN-1-aaa-bbb', 'join with SWMTKN-[hidden]'],
  ['postgres://app:p@ss@db/shop', 'postgres://[hidden]@db/shop'],
  ['POST https://chat.test/hooks/T1?x=1 failed', 'POST https://chat.test/[hidden] failed'],
  ['-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----', '[hidden]'],
])('redacts %j', (text, expected) => {
  expect(redact({ error: [{ message: text }] })).toEqual({ error: [{ message: expected }] });
});

test('hides container logs and credentials by the name of their field', () => {
  const entry = { Count: 2, Logs: [{ Lines: ['a line'] }], RegistryAuth: 'e30=' };
  expect(redact(entry)).toEqual({ Count: 2, Logs: '[hidden]', RegistryAuth: '[hidden]' });
});

test('hides a credential that starts with the value of a variable', () => {
  const overlapping = createRedactor(['CHAT=https://chat.test', 'SCHEME=Bearer']);
  expect(overlapping('https://chat.test/hooks/T1 Bearer abcdefgh')).toBe('[hidden]/[hidden] [hidden] [hidden]');
});
