import { expect, test } from 'vitest';
import { hostnamePatternOf, matchesHostname } from './hostname-pattern.ts';

test.each([
  ['db', 'db'],
  ['{{.Service.Name}}-{{.Task.Slot}}', 'shop_db-#'],
  ['{{.Node.Hostname}}-db', undefined],
  ['{{.Unknown}}', undefined],
  ['', undefined],
])('the hostname %j has the pattern %j', (Hostname, pattern) => {
  expect(hostnamePatternOf('id', { Name: 'shop_db', TaskTemplate: { ContainerSpec: { Hostname } } })).toBe(pattern);
});

test('a pattern stands for the same slot in each place', () => {
  const names = ['db12.zone12', 'db1.zone2', 'db1.zone12', 'db.zone', 'dbx.zonex'];
  expect(names.filter((name) => matchesHostname('db#.zone#', name))).toEqual(['db12.zone12']);
});
