import { expect, test } from 'vitest';
import { parseRemoteAddress } from './address.ts';

test.each([
  ['192.0.2.1', '192.0.2.1:2377'],
  ['192.0.2.1:4000', '192.0.2.1:4000'],
  ['manager.example', 'manager.example:2377'],
  ['2001:db8::1', '[2001:db8::1]:2377'],
  ['[2001:db8::1]', '[2001:db8::1]:2377'],
  ['[2001:db8::1]:4000', '[2001:db8::1]:4000'],
])('parses %s as the manager address %s', (remote, address) => {
  expect(parseRemoteAddress(remote)).toBe(address);
});

test.each(['', '/run/agents.sock', 'unix:///run/agents.sock', 'run/agents.sock', '192.0.2.1:99999', 'a b', 'h:x'])(
  'rejects %j as a manager address',
  (remote) => {
    expect(() => parseRemoteAddress(remote)).toThrow('invalid remote address');
  },
);
