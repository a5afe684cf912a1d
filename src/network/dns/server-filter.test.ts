import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { serverFilter } from './server-filter.ts';

const routes = [
  { device: 'eth0', cidr: '0.0.0.0/0' },
  { device: 'ruche.abc', cidr: '198.51.100.0/24' },
  { device: 'eth1', cidr: '198.51.100.128/25' },
  { device: 'docker0', cidr: '2001:db8::/64' },
];

test.each([
  ['203.0.113.53', true],
  ['198.51.100.200', true],
  ['198.51.100.7', false],
  ['::ffff:198.51.100.7', false],
  ['2001:db8::7', false],
  ['0.0.0.0', false],
  ['0:0::1', false],
])('the node may query %s for a task: %s', async (address, isAllowed) => {
  expect(await serverFilter(new ManualClock(), async () => routes)(address)).toBe(isAllowed);
});
