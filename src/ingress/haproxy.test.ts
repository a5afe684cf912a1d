import { expect, test } from 'vitest';
import { failureOf } from './haproxy.ts';

test.each([
  [
    "config : Impossible to get back to initial directory '/root/run/proxy' : Permission denied",
    'the user haproxy cannot enter /root/run: run "chmod o+x"',
  ],
  ['Cannot fork.', 'HAProxy failed to start: Cannot fork.'],
])('explains the alert %j', (alert, message) => {
  expect(failureOf('start', `[ALERT]    (7) : ${alert}\n`, '/root/run/proxy').message).toContain(message);
});

test('reads all lines of the first alert', () => {
  const log = `[ALERT]    (7) : in section 'frontend' : \n  unable to load 'a.pem'.\n[ALERT]    (7) : Fatal errors.\n`;
  expect(failureOf('start', log, '/run/proxy').message).toMatch(/'frontend' : unable to load 'a.pem'\.$/);
});
