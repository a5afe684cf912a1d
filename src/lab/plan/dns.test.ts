import { expect, test } from 'vitest';
import { resolverOf } from './dns.ts';

const stub = 'nameserver 127.0.0.53\noptions edns0\n';

test('hosts ask whom the resolver on the loopback of the machine asks', () => {
  const upstream = '# managed\nnameserver fe80::1\nnameserver 192.168.1.1\nnameserver 8.8.8.8\n';
  expect(resolverOf(stub, ['', upstream])).toEqual({ loopback: '127.0.0.53', upstream: '192.168.1.1' });
});

test('nothing is changed where a server is named that they reach, or none is known', () => {
  expect(resolverOf('nameserver 10.0.0.1\n', [stub])).toBeUndefined();
  expect(resolverOf(`${stub}nameserver 10.0.0.1\n`, ['nameserver 9.9.9.9\n'])).toBeUndefined();
  expect(resolverOf(stub, [stub])).toBeUndefined();
  expect(resolverOf('', ['nameserver 9.9.9.9\n'])).toBeUndefined();
});
