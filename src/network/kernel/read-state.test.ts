import { expect, test } from 'vitest';
import { differences } from '../plan/diff.ts';
import type { Item } from '../plan/items.ts';
import { itemsOf, listed } from './read-state.ts';

const mac = '02:42:0a:00:01:04';
const forwarding: Item = { kind: 'forwarding', device: 'vx0', mac, node: '192.0.2.2' };
const ofDevice = { mac, ifname: 'vx0', dst: '192.0.2.2', state: 'permanent' };
const ofBridge = { mac, ifname: 'vx0', master: 'br0', state: 'static' };
/** What the kernel adds by itself. */
const others = [
  { mac: '8a:6a:73:af:5a:c5', ifname: 'vx0', master: 'br0', state: 'permanent' },
  { mac: '02:42:0a:00:01:03', ifname: 'tweb1', master: 'br0', state: '' },
];

/** What is done in a sandbox where `bridge` lists these entries. */
function linesFor(planned: readonly Item[], entries: readonly object[]): readonly string[] {
  const text = ['[]', '[]', '[]', '[]', JSON.stringify([...entries, ...others])].join('\n');
  const found = itemsOf({ text, planned, isOurs: () => true, rulesOf: () => undefined });
  const stages = differences(new Map([['sandbox', planned]]), new Map([['sandbox', found]]), () => true);
  return stages.flat().flatMap((batch) => batch.text.trimEnd().split('\n'));
}

test('frames are forwarded as planned only where the device and the bridge have their entries', () => {
  expect(linesFor([forwarding], [ofBridge, ofDevice])).toEqual([]);
  for (const half of [ofDevice, ofBridge])
    expect(linesFor([forwarding], [half])).toEqual([
      `fdb replace ${mac} dev vx0 dst 192.0.2.2 self permanent`,
      `fdb replace ${mac} dev vx0 master static`,
    ]);
});

test('of entries that are not planned those go that are there', () => {
  const [device, bridge] = [`fdb delete ${mac} dev vx0 dst 192.0.2.2 self`, `fdb delete ${mac} dev vx0 master`];
  expect(linesFor([], [ofBridge, ofDevice])).toEqual([device, bridge]);
  expect(linesFor([], [ofDevice])).toEqual([device]);
  expect(linesFor([], [{ ...ofBridge, vlan: 1 }, ofBridge])).toEqual([bridge]);
});

test('a list is read whatever a container calls its devices', () => {
  expect(listed('[{"ifname":"eth0"},{"ifname":"a\u0001\u001b"}]')).toEqual([{ ifname: 'eth0' }, { ifname: 'a  ' }]);
  expect(listed('')).toEqual([]);
});
