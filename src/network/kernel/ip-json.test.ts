import { expect, test } from 'vitest';
import { listed } from './ip-json.ts';

test('a list is read whatever a container calls its devices', () => {
  expect(listed('[{"ifname":"eth0"},{"ifname":"a\u0001\u001b"}]')).toEqual([{ ifname: 'eth0' }, { ifname: 'a  ' }]);
  expect(listed('')).toEqual([]);
});
