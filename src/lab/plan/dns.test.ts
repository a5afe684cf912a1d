import { expect, test } from 'vitest';
import { findStubResolver } from './dns.ts';

const stub = 'nameserver 127.0.0.53\noptions edns0\n';

test('finds the upstream server of a stub resolver on loopback', () => {
  const upstream = '# managed\nnameserver fe80::1\nnameserver 192.168.1.1\nnameserver 8.8.8.8\n';
  expect(findStubResolver(stub, ['', upstream])).toEqual({ loopback: '127.0.0.53', upstream: '192.168.1.1' });
});

test('finds nothing if a reachable server is configured or no upstream is known', () => {
  expect(findStubResolver('nameserver 10.0.0.1\n', [stub])).toBeUndefined();
  expect(findStubResolver(`${stub}nameserver 10.0.0.1\n`, ['nameserver 9.9.9.9\n'])).toBeUndefined();
  expect(findStubResolver(stub, [stub])).toBeUndefined();
  expect(findStubResolver('', ['nameserver 9.9.9.9\n'])).toBeUndefined();
});
