import { expect, test } from 'vitest';
import { remoteAddress } from './address.ts';

test.each([
  ['192.0.2.1', '192.0.2.1:2377'],
  ['192.0.2.1:4000', '192.0.2.1:4000'],
  ['manager.example', 'manager.example:2377'],
  ['2001:db8::1', '[2001:db8::1]:2377'],
  ['[2001:db8::1]', '[2001:db8::1]:2377'],
  ['[2001:db8::1]:4000', '[2001:db8::1]:4000'],
])('%s is the manager at %s', (remote, address) => {
  expect(remoteAddress(remote)).toBe(address);
});

test.each([
  '',
  '/run/agents.sock',
  'unix:///run/agents.sock',
  'run/agents.sock',
  '192.0.2.1:99999',
  'a b',
  'h:x',
])('%j is no address of a manager', (remote) => {
  expect(() => remoteAddress(remote)).toThrow('invalid remote address');
});
