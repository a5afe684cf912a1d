import { expect, test } from 'vitest';
import { batchLines } from '../../../test/support/network/batches.ts';
import { diffPlan } from '../plan/diff.ts';
import type { Item } from '../plan/items.ts';
import { parseJsonList, parseState } from './read-state.ts';

const mac = '02:42:0a:00:01:04';
const forwarding: Item = { kind: 'forwarding', device: 'vx0', mac, node: '192.0.2.2' };
const deviceEntry = { mac, ifname: 'vx0', dst: '192.0.2.2', state: 'permanent' };
const bridgeEntry = { mac, ifname: 'vx0', master: 'br0', state: 'static' };
/** Entries that the kernel adds automatically. */
const automaticEntries = [
  { mac: '8a:6a:73:af:5a:c5', ifname: 'vx0', master: 'br0', state: 'permanent' },
  { mac: '02:42:0a:00:01:03', ifname: 'tweb1', master: 'br0', state: '' },
];

/** Returns the commands for a sandbox in which `bridge` lists these entries. */
function linesFor(planned: readonly Item[], entries: readonly object[]): readonly string[] {
  const text = ['[]', '[]', '[]', '[]', JSON.stringify([...entries, ...automaticEntries])].join('\n');
  const found = parseState({ text, planned, isManaged: () => true, knownRules: () => undefined });
  const stages = diffPlan(new Map([['sandbox', planned]]), new Map([['sandbox', found]]), () => true);
  return stages.flat().flatMap(batchLines);
}

test('restores a forwarding item unless both the device and the bridge have its entry', () => {
  expect(linesFor([forwarding], [bridgeEntry, deviceEntry])).toEqual([]);
  for (const half of [deviceEntry, bridgeEntry])
    expect(linesFor([forwarding], [half])).toEqual([
      `fdb replace ${mac} dev vx0 dst 192.0.2.2 self permanent`,
      `fdb replace ${mac} dev vx0 master static`,
    ]);
});

test('deletes only the unplanned entries that exist', () => {
  const [device, bridge] = [`fdb delete ${mac} dev vx0 dst 192.0.2.2 self`, `fdb delete ${mac} dev vx0 master`];
  expect(linesFor([], [bridgeEntry, deviceEntry])).toEqual([device, bridge]);
  expect(linesFor([], [deviceEntry])).toEqual([device]);
  expect(linesFor([], [{ ...bridgeEntry, vlan: 1 }, bridgeEntry])).toEqual([bridge]);
});

test('parses a list with control characters in device names', () => {
  expect(parseJsonList('[{"ifname":"eth0"},{"ifname":"a\u0001\u001b"}]')).toEqual([
    { ifname: 'eth0' },
    { ifname: 'a  ' },
  ]);
  expect(parseJsonList('')).toEqual([]);
});
