import { expect, test } from 'vitest';
import { targetArguments } from './machine.ts';

test('leaves the parts that a target omits to the SSH configuration', () => {
  expect(targetArguments('web_1')).toEqual(['--', 'web_1']);
  expect(targetArguments('ann@[2001:db8::1]:2222')).toEqual(['-l', 'ann', '-p', '2222', '--', '2001:db8::1']);
});

test.each(['', '-oProxyCommand=id', 'a@-b', '$(id)@b', 'a b', 'a:99999'])('rejects the target %j', (target) => {
  expect(() => targetArguments(target)).toThrow('use [USER@]HOST[:PORT]');
});
