import { expect, test } from 'vitest';
import { describeListeners, portsWithoutWildcard } from './listeners.ts';

test.each([
  [['0B00007F:0035', 'junk'], 'no TCP port'],
  [['00000000:1F90', `${'0'.repeat(32)}:0050`], '[::]:80, 0.0.0.0:8080, so check ruche.http.port'],
  [['00000000:0050', '0100007F:0BB8'], '127.0.0.1:3000, 0.0.0.0:80, but the proxy needs 0.0.0.0:3000'],
  [[`${'0'.repeat(32)}:0BB8`], '[::]:3000; check that it accepts IPv4 there'],
  [
    ['0300000A:0BB8'],
    '10.0.0.3:3000, but the proxy needs 0.0.0.0:3000; for a server that listens on its hostname, such as Next.js, set HOSTNAME=0.0.0.0',
  ],
  [[`${'0'.repeat(24)}01000000:0BB8`], '[::1]:3000, but the proxy needs 0.0.0.0:3000'],
])('describes the listeners %j', (entries, text) => {
  expect(describeListeners(entries, 3000)).toBe(`the task listens on ${text}`);
});

test('finds the ports that have no listener on a wildcard address', () => {
  const entries = ['0300000A:0050', '0100007F:0051', '0100007F:0052', '00000000:0052', `${'0'.repeat(32)}:0053`];
  expect(portsWithoutWildcard(entries)).toEqual([80, 81]);
});
